/**
 * HTTP checks: 2xx is passing, 429 is warning, and anything else is critical. Each probe opens a new connection, since
 * a service that accepts none is not healthy. Source: Consul's agent/checks/check.go (CheckHTTP).
 */
import { withoutSecret } from '../../base/logging/secrets.ts'
import { messageOf } from '../../base/message-of.ts'
import { requestSecrets, withoutUrlSecrets } from '../../base/text/url-secrets.ts'
import type { Probe, ProbeResult } from '../../model/catalog/check-settings.ts'
import { type ClientOptions, send } from '../http-client/client.ts'
import { selectedProtocol } from '../http-client/negotiate.ts'
import { dialTargetOf } from '../http-client/open.ts'
import type { RedirectPolicy } from '../http-client/redirects.ts'
import type { ResponseLimits } from '../http-client/response-reader.ts'
import { ProxyNote } from './proxy-note.ts'
import type { Restriction } from './restriction.ts'
import { Tail } from './tail.ts'

const USER_AGENT = 'Consul Health Check'
const ACCEPT = 'text/plain, text/*, */*'
/** For each response of a target that is not trusted. */
const RESTRICTED_LIMITS: ResponseLimits = { headBytesMax: 32 << 10, linesMax: 1024 }
const RESTRICTED_REDIRECTS: RedirectPolicy = { locationLengthMax: 4096 }

type HttpProbe = Probe & { kind: 'http' }

export async function probeHttp(
  probe: HttpProbe,
  signal: AbortSignal,
  restriction?: Restriction,
): Promise<ProbeResult> {
  const { method, url, body } = probe
  const output = new Tail(probe.outputMax)
  const proxy = new ProxyNote()
  const policy = restriction === undefined ? {} : RESTRICTED_REDIRECTS
  const options: ClientOptions = {
    tls: probe.tls,
    timeoutMs: probe.timeout,
    signal,
    redirects: probe.redirects ? policy : undefined,
    allowPartialBody: true,
    // A service may accept HTTP/1.1 in the handshake, and yet serve the check only over HTTP/2, which has no upgrades.
    offersHttp2: !Object.keys(probe.headers).some((name) => name.toLowerCase() === 'upgrade'),
    selectProxy: proxy.selectProxy,
    onBody: (chunk) => output.add(chunk),
    ...(restriction && restricted(restriction)),
  }
  try {
    const { status, reason } = await send({ method, url, headers: headersOf(probe.headers), body }, options)
    const health = status >= 200 && status <= 299 ? 'passing' : status === 429 ? 'warning' : 'critical'
    const text = requestSecrets(url, probe.headers).reduce(withoutSecret, output.text())
    const via = health === 'passing' ? '' : proxy.text
    return { status: health, output: `HTTP ${method} ${withoutUrlSecrets(url)}: ${reason}${via} Output: ${text}` }
  } catch (error) {
    return { status: 'critical', output: messageOf(error) + proxy.text }
  }
}

function restricted(restriction: Restriction): Pick<ClientOptions, 'limits' | 'disableCompression' | 'connect'> {
  return {
    limits: RESTRICTED_LIMITS,
    // Decompression would multiply the input of an untrusted target, in the thread pool that also writes the Raft log.
    disableCompression: true,
    async connect(url, options) {
      const tls = url.scheme === 'https' ? options.tls : null
      const socket = await restriction.connect(dialTargetOf(url), { ...options, tls })
      if (selectedProtocol(socket) === 'h2') restriction.limitForHttp2()
      return { socket }
    },
  }
}

/** Adds Consul's default headers unless the check sets them. */
function headersOf(headers: HttpProbe['headers']): HttpProbe['headers'] {
  const has = (name: string) => Object.entries(headers).some(([key, [value]]) => key.toLowerCase() === name && value)
  return {
    ...headers,
    ...(has('user-agent') ? {} : { 'User-Agent': [USER_AGENT] }),
    ...(has('accept') ? {} : { Accept: [ACCEPT] }),
  }
}
