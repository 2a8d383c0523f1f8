/**
 * Sends OTLP metrics over HTTP, with the headers, compression, timeout and certificates of the OTEL_EXPORTER_OTLP_* variables.
 * Source: opentelemetry.io/docs/specs/otel/protocol/exporter.
 */
import { readFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { attempt } from '../base/attempt.ts'
import { canonicalHeaderName } from '../base/go/header.ts'
import { messageOf } from '../base/message-of.ts'
import type { Millis } from '../base/text/units.ts'
import type { ProbeCredentials } from '../model/catalog/check-settings.ts'
import { send } from './http-client/client.ts'
import { Tail } from './probes/tail.ts'
import { nodeCertificates } from './tls/system-certificates.ts'

const RETRYABLE = new Set([429, 502, 503, 504])
const RESPONSE_BYTES_MAX = 64 << 10
const MESSAGE_LENGTH_MAX = 500
/** Of an export, including its one retry. The maximum bounds how many exports overlap. */
const TIMEOUT_MS: Millis = 2_000
const TIMEOUT_MS_MAX: Millis = 60_000
const RETRY_DELAY_MS: Millis = 1_000

export interface OtlpTransportOptions {
  url: string
  /** Ends all exports. */
  signal: AbortSignal
  env: Readonly<Record<string, string | undefined>>
  /** Parses a list such as "a=1,b=2". */
  parseHeaders(list: string | undefined): Record<string, string>
}

/** The collector has accepted the request, but not all of its data, or has a warning about it. */
export interface PartialSuccess {
  rejectedPoints: number
  message: string
}

type Outcome = { error: string; isRetryable: boolean } | { partial: PartialSuccess | undefined }

/** @returns a function that posts one JSON document, and rejects unless the collector accepts it */
export function otlpTransport(
  options: OtlpTransportOptions,
): (json: Uint8Array) => Promise<PartialSuccess | undefined> {
  const { url, signal, env, parseHeaders } = options
  const variable = (name: string) =>
    env[`OTEL_EXPORTER_OTLP_METRICS_${name}`]?.trim() || env[`OTEL_EXPORTER_OTLP_${name}`]?.trim() || ''
  const timeoutMs = timeoutOf(variable('TIMEOUT'))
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

  async function post(body: Uint8Array, timeoutMs: Millis): Promise<Outcome> {
    const output = new Tail(RESPONSE_BYTES_MAX)
    try {
      if (/^https:/i.test(url)) credentials ??= await readCredentials()
      const { status, reason } = await send(
        { method: 'POST', url, headers, body },
        {
          tls: { skipVerify: false, serverName: '', credentials },
          timeoutMs,
          signal,
          selectProxy: () => undefined,
          // A redirect can turn the export into a GET, which would look like a success.
          redirects: undefined,
          allowPartialBody: true,
          onBody: (chunk) => output.add(chunk),
        },
      )
      if (status >= 200 && status <= 299) return { partial: partialSuccessOf(output.text()) }
      return { error: `${reason}: ${output.text().slice(-MESSAGE_LENGTH_MAX)}`, isRetryable: RETRYABLE.has(status) }
    } catch (error) {
      return { error: messageOf(error), isRetryable: true }
    }
  }

  return async (json) => {
    const body = compresses ? await promisify(gzip)(json) : json
    const deadline = performance.now() + timeoutMs
    let outcome = await post(body, timeoutMs)
    const delayMs = Math.min(RETRY_DELAY_MS, timeoutMs / 2)
    const leftMs = deadline - performance.now() - delayMs
    if ('error' in outcome && outcome.isRetryable && leftMs > 0 && !signal.aborted) {
      await delay(delayMs)
      outcome = await post(body, leftMs)
    }
    if ('error' in outcome) throw new Error(outcome.error)
    return outcome.partial
  }
}

/** @param text milliseconds, or 0 for no limit. The specification has an invalid value ignored. */
function timeoutOf(text: string): Millis {
  return /^\d+$/.test(text) ? Math.min(Number(text) || TIMEOUT_MS_MAX, TIMEOUT_MS_MAX) : TIMEOUT_MS
}

/** An empty `partialSuccess` is a full success. The count is a string in protobuf's JSON. */
function partialSuccessOf(response: string): PartialSuccess | undefined {
  const partial: Record<string, unknown> | undefined = attempt(() => JSON.parse(response).partialSuccess)
  const rejectedPoints = Number(partial?.rejectedDataPoints) || 0
  const message = typeof partial?.errorMessage === 'string' ? partial.errorMessage.slice(0, MESSAGE_LENGTH_MAX) : ''
  return rejectedPoints > 0 || message !== '' ? { rejectedPoints, message } : undefined
}
