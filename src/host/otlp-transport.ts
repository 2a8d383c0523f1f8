/**
 * Sends OTLP metrics over HTTP, with the headers, compression and certificates of the OTEL_EXPORTER_OTLP_* variables.
 * Source: opentelemetry.io/docs/specs/otel/protocol/exporter.
 */
import { readFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { canonicalHeaderName } from '../base/go/header.ts'
import { messageOf } from '../base/message-of.ts'
import type { Millis } from '../base/text/units.ts'
import type { ProbeCredentials } from '../model/catalog/check-settings.ts'
import { send } from './http-client/client.ts'
import { Tail } from './probes/tail.ts'
import { nodeCertificates } from './tls/system-certificates.ts'

const RETRYABLE = new Set([429, 502, 503, 504])
const ERROR_BODY_BYTES_MAX = 500

export interface OtlpTransportOptions {
  url: string
  /** Of an export, including its one retry. */
  timeoutMs: Millis
  env: Readonly<Record<string, string | undefined>>
  /** Parses a list such as "a=1,b=2". */
  parseHeaders(list: string | undefined): Record<string, string>
}

/** @returns a function that posts one JSON document, and rejects unless the collector accepts it */
export function otlpTransport(options: OtlpTransportOptions): (json: Uint8Array) => Promise<void> {
  const { url, timeoutMs, env, parseHeaders } = options
  const variable = (name: string) =>
    env[`OTEL_EXPORTER_OTLP_METRICS_${name}`]?.trim() || env[`OTEL_EXPORTER_OTLP_${name}`]?.trim() || ''
  const compresses = variable('COMPRESSION') === 'gzip'
  const given = {
    ...parseHeaders(env.OTEL_EXPORTER_OTLP_HEADERS),
    ...parseHeaders(env.OTEL_EXPORTER_OTLP_METRICS_HEADERS),
  }
  const headers = {
    ...Object.fromEntries(Object.entries(given).map(([name, value]) => [canonicalHeaderName(name), [value]])),
    'Content-Type': ['application/json'],
    ...(compresses && { 'Content-Encoding': ['gzip'] }),
  }
  let credentials: ProbeCredentials | undefined

  async function readCredentials(): Promise<ProbeCredentials> {
    const read = async (name: string) => (variable(name) === '' ? '' : readFile(variable(name), 'utf8'))
    const ca = await read('CERTIFICATE')
    // OpenTelemetry's own exporter for Node.js honors this variable.
    const defaults = env.NODE_EXTRA_CA_CERTS
      ? [...nodeCertificates(), await readFile(env.NODE_EXTRA_CA_CERTS, 'utf8')]
      : []
    return { ca: ca === '' ? defaults : [ca], cert: await read('CLIENT_CERTIFICATE'), key: await read('CLIENT_KEY') }
  }

  async function post(
    body: Uint8Array,
    timeoutMs: Millis,
  ): Promise<{ error: string; isRetryable: boolean } | undefined> {
    const output = new Tail(ERROR_BODY_BYTES_MAX)
    try {
      if (/^https:/i.test(url)) credentials ??= await readCredentials()
      const { status, reason } = await send(
        { method: 'POST', url, headers, body },
        {
          tls: { skipVerify: false, serverName: '', credentials },
          timeoutMs,
          selectProxy: () => undefined,
          // A redirect can turn the export into a GET, which would look like a success.
          redirects: undefined,
          allowPartialBody: true,
          onBody: (chunk) => output.add(chunk),
        },
      )
      if (status >= 200 && status <= 299) return undefined
      return { error: `${reason}: ${output.text()}`, isRetryable: RETRYABLE.has(status) }
    } catch (error) {
      return { error: messageOf(error), isRetryable: true }
    }
  }

  return async (json) => {
    const retryAt = performance.now() + timeoutMs / 2
    const body = compresses ? await promisify(gzip)(json) : json
    let failure = await post(body, timeoutMs)
    if (failure?.isRetryable && performance.now() < retryAt) {
      await delay(retryAt - performance.now())
      failure = await post(body, timeoutMs / 2)
    }
    if (failure !== undefined) throw new Error(failure.error)
  }
}
