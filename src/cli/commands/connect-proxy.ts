/** `consul connect proxy`: runs the built-in proxy for a local service. */

import type { Consul } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import { LEVELS, type Level, type Log, makeLog } from '../../base/logging/log.ts'
import { jsonLine, textLine } from '../../base/logging/log-lines.ts'
import { messageOf } from '../../base/message-of.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import { makeProxy } from '../../mesh/proxy.ts'
import { type ProxySettings, publicListener, settingsOf, upstreamTo } from '../../mesh/proxy-settings.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { aborted, interruptible } from '../interrupt.ts'
import { stopBlocking } from '../output-queue.ts'
import { PROXY_ID, SIDECAR_FOR, sidecarOf } from '../sidecar.ts'

/** Retry interval after a failure to read the proxy's registration. */
const RETRY_MS = 5_000
const TTL = '30s'

interface ConfigSource {
  /** Lines for the startup banner. */
  lines: string[]
  /** Configures the proxy, and reconfigures it on every change until the signal aborts. */
  watch(set: (settings: ProxySettings) => Promise<void>, log: Log, signal: AbortSignal): Promise<void>
}

const proxy = command({
  usage: 'consul connect proxy [options]',
  about: `Runs the built-in service mesh proxy until it is interrupted. It is configured by a registration on the agent or by flags:

    $ consul connect proxy -sidecar-for web
    $ consul connect proxy -service web -upstream db:8181`,
  flags: [
    ...HTTP_FLAGS,
    PROXY_ID,
    SIDECAR_FOR,
    stringFlag(
      'listen',
      'Address of the public listener for inbound mesh connections. Requires -service and -service-addr.',
    ),
    boolFlag('log-json', 'Write the log as JSON.'),
    stringFlag('log-level', 'Minimum log level.', '"INFO"'),
    stringFlag('pprof-addr', 'Accepted for compatibility with Consul, and ignored.'),
    boolFlag('register', 'Register the proxy with the agent while it runs. Requires -listen.'),
    stringFlag('register-id', 'Suffix for the registered service ID, to distinguish multiple proxies.'),
    stringFlag('service', 'The service whose identity the proxy has.'),
    stringFlag(
      'service-addr',
      'Address of the local service that inbound connections are forwarded to. Used with -listen and -service.',
    ),
    stringsFlag(
      'upstream',
      "Upstream service and its local port, as name:port. For example, 'db:8181' makes db available on local port 8181. May be repeated.",
    ),
  ],
  async run(io, flags, args) {
    if (args.length > 0) return fail(io, 'Should have no non-flag arguments.')
    const level = (flags['log-level'] ?? 'INFO').toLowerCase()
    if (!isLevel(level))
      return fail(
        io,
        `Invalid log level: ${flags['log-level']}. Valid log levels are: ${LEVELS.join(', ').toUpperCase()}`,
      )
    if (flags['pprof-addr']) io.err('-pprof-addr is ignored: the proxy is not a Go program.')
    const line = flags['log-json'] ? jsonLine : textLine
    const log = makeLog(
      'proxy',
      (record) => io.out(`    ${line(record, Date.now())}`),
      () => level,
    )
    stopBlocking(io, log)
    const run = async (consul: Consul) => {
      io.out('==> Consul Connect proxy starting...')
      const options: ProxyFlags = { ...flags, env: io.env }
      const source = await sourceOf(consul, options)
      if (flags.register && !(options.service && options.listen)) {
        throw new Error('-register may only be specified with -service and -listen')
      }
      for (const each of source.lines) io.out(`    ${each}`)
      io.out('')
      io.out('==> Log data will now stream in as it occurs:\n')
      await interruptible(async (signal) => {
        const running = makeProxy(consul, log)
        const registered = flags.register ? await register(consul, options, log, signal) : undefined
        if (flags.register && registered === undefined) return running.stop()
        await Promise.race([source.watch(running.set, log, signal), aborted(signal)])
        await aborted(signal)
        await registered?.stop().catch((error) => log.warn('service deregister failed', { error: messageOf(error) }))
        await running.stop()
      })
      io.out('==> Consul Connect proxy shutdown')
      return 0
    }
    return withAgent(io, flags, 'Error preparing configuration', run, undefined, { keepAlive: true, looksUp: true })
  },
})

interface ProxyFlags {
  'proxy-id'?: string
  'sidecar-for'?: string
  service?: string
  'service-addr'?: string
  listen?: string
  upstream?: string[]
  'register-id'?: string
  env: Io['env']
}

function isLevel(text: string): text is Level {
  return (LEVELS as readonly string[]).includes(text)
}

async function sourceOf(consul: Consul, options: ProxyFlags): Promise<ConfigSource> {
  const proxyId = options['proxy-id'] || options.env.CONNECT_PROXY_ID
  const sidecarFor = options['sidecar-for'] || options.env.CONNECT_SIDECAR_FOR
  if (proxyId) return registeredSource(consul, proxyId, [])
  if (!sidecarFor) return flagSource(options)
  return registeredSource(consul, await sidecarOf(consul, sidecarFor), [`    Sidecar for ID: ${sidecarFor}`])
}

function registeredSource(consul: Consul, id: string, about: string[]): ConfigSource {
  return {
    lines: ['Configuration mode: Agent API', ...about, `          Proxy ID: ${id}`],
    async watch(set, log, signal) {
      for (let hash: string | undefined; !signal.aborted;) {
        try {
          const found = await consul.agent.service(id, { hash, signal })
          if (found === null) throw new Error(`unknown service ID "${id}"`)
          if (found.ContentHash === hash) continue
          hash = found.ContentHash
          await set(settingsOf(found, (text) => log.error(text)))
        } catch (error) {
          if (signal.aborted) return
          log.error('failed to read the proxy registration', { service_id: id, error: messageOf(error) })
          await pause(RETRY_MS, signal)
        }
      }
    },
  }
}

function flagSource(options: ProxyFlags): ConfigSource {
  const { service, listen, 'service-addr': target, upstream = [] } = options
  if (!service) throw new Error('-service or -proxy-id must be specified so that proxy can configure itself.')
  const upstreams = upstream.map(readUpstream).sort((a, b) => (a.name < b.name ? -1 : 1))
  const settings: ProxySettings = { service, upstreams: upstreams.map(upstreamTo) }
  if (listen) {
    if (!target)
      throw new Error('-service-addr must be specified with -listen so the proxy knows the backend service address.')
    settings.listener = publicListener({ ...splitHostPort(listen), target: splitHostPort(target) })
  }
  const { host, port } = listen ? splitHostPort(listen) : { host: '', port: 0 }
  return {
    lines: [
      'Configuration mode: Flags',
      `           Service: ${service}`,
      ...upstreams.map((each) => `          Upstream: ${each.name} => ${each.host}:${each.port}`),
      `   Public listener: ${listen ? `${host}:${port} => ${target}` : 'Disabled'}`,
    ],
    watch: (set) => set(settings),
  }
}

/** Parses `name:port` or `name:host:port`. `name.query` refers to a prepared query. */
function readUpstream(text: string) {
  const [, qualifiedName = '', host = '', port = ''] = /^([^:]*):(?:([^:]*):)?([^:]*)$/.exec(text) ?? []
  if (!/^\d+$/.test(port)) throw new Error(`Upstream value should be name:addr in "${text}"`)
  const dot = qualifiedName.indexOf('.')
  const [name, type] = dot < 0 ? [qualifiedName, ''] : [qualifiedName.slice(0, dot), qualifiedName.slice(dot + 1)]
  if (!['', 'service', 'query'].includes(type)) {
    throw new Error(`Upstream type must be blank, 'service', or 'query'. Got: "${type}"`)
  }
  return { name, query: type === 'query', host, port: Number(port) }
}

/** Registers the proxy under the name that Consul uses. @returns undefined if the signal ends the wait for the agent */
function register(consul: Consul, flags: ProxyFlags, log: Log, signal: AbortSignal) {
  const { service = '', listen = '', 'register-id': suffix } = flags
  const { host, port } = splitHostPort(listen)
  const Name = `${service}-proxy`
  const ID = suffix ? `${Name}-${suffix}` : Name
  const onError = (error: unknown) => log.warn('registration or heartbeat failed', { error: messageOf(error) })
  return consul
    .announce(
      { Kind: 'connect-proxy', ID, Name, Address: host, Port: port, Proxy: { DestinationServiceName: service } },
      { ttl: TTL, onError, signal },
    )
    .catch((error: unknown) => (signal.aborted ? undefined : Promise.reject(error)))
}

export const commands = { 'connect proxy': proxy }
