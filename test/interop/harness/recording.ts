/**
 * Recordings of Consul's responses to a request table, for comparing Proconsul without a Consul binary. Responses are
 * matched by position. Each may depend on earlier writes, so a changed table must be recorded again in full.
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import type { Ports } from '../../support/process.ts'
import { IGNORED_HEADERS } from './normalize.ts'
import type { RawResponse } from './raw-http.ts'
import type { Request } from './request-table.ts'
import type { Side } from './targets.ts'

/**
 * `check` is a hash of the request, which detects a changed table. Several responses mean that Consul picks one at
 * random.
 */
type Line = [check: string, ...answers: [status: number, reason: string, headers: string[], body: string][]]

interface Head {
  ports: Partial<Ports>
  begin: number
}

export class Recording implements Side {
  readonly ports: Partial<Ports>
  readonly begin: number
  readonly #lines: Line[]
  #next = 0

  private constructor({ ports, begin }: Head, lines: Line[]) {
    this.ports = ports
    this.begin = begin
    this.#lines = lines
  }

  static exists(table: string): boolean {
    return existsSync(pathOf(table))
  }

  static of(table: string): Recording | undefined {
    const path = pathOf(table)
    if (!existsSync(path)) return undefined
    const [head, ...lines] = brotliDecompressSync(readFileSync(path)).toString().split('\n')
    return new Recording(
      JSON.parse(head!),
      lines.map((line) => JSON.parse(line)),
    )
  }

  /** The responses to the next request; undefined if a different request was recorded. */
  next(request: Request): RawResponse[] | undefined {
    const [check, ...responses] = this.#lines[this.#next++] ?? []
    if (check !== checkOf(request)) return undefined
    return responses.map(([status, reason, headers, body]) => ({
      status,
      reason,
      headers,
      body: Buffer.from(body, 'latin1'),
    }))
  }
}

/** Bodies that are not recorded: private keys and full snapshots. */
const SECRETS = /^\/v1\/(agent\/connect\/ca\/leaf\/|snapshot$)/

export class Recorder {
  readonly #lines: Line[] = []

  add(request: Request, responses: readonly RawResponse[]): void {
    this.#lines.push([
      checkOf(request),
      ...responses.map(({ status, reason, headers, body }): Line[1] & {} => [
        status,
        reason,
        headers.filter((header) => !IGNORED_HEADERS.test(header)),
        status === 200 && SECRETS.test(request.url) ? '' : body.toString('latin1'),
      ]),
    ])
  }

  write(table: string, requests: readonly Request[], { ports, begin }: Side): void {
    const requestsText = JSON.stringify(requests)
    const text = [{ ports, begin }, ...this.#lines].map((line) => JSON.stringify(line)).join('\n')
    const path = pathOf(table)
    mkdirSync(dirname(path), { recursive: true })
    const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS }
    writeFileSync(path, brotliCompressSync(withStableIds(text, requestsText), { params }))
  }
}

function pathOf(table: string): string {
  return join(import.meta.dirname, '../testdata/consul-1.16.4', `${table}.br`)
}

function checkOf({ method, url, headers, body, wokenBy }: Request): string {
  const hash = createHash('sha1')
    .update(JSON.stringify([method, url, headers, wokenBy]))
    .update(body ?? '')
  return hash.digest('base64').slice(0, 4)
}

/** Replaces generated IDs with sequential ones, so that two recordings differ only where the responses do. */
function withStableIds(text: string, requestsText: string): string {
  const known = new Map<string, string>()
  return text.replace(/\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b/g, (id) => {
    if (!known.has(id)) {
      const number = `0000000e-0000-4000-8000-${String(known.size).padStart(12, '0')}`
      known.set(id, requestsText.includes(id) || id.startsWith('99999999-') ? id : number)
    }
    return known.get(id)!
  })
}
