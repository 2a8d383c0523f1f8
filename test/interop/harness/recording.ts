/**
 * The answers of a real Consul to a table of requests, kept in a file, so that ours can be compared where no real one is.
 * A request has its answers at its place in the table: each may depend on what those before it stored, so that a table
 * that changes is recorded anew, whole.
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import type { Ports } from '../../support/process.ts'
import { PASSED_OVER } from './normalize.ts'
import type { RawAnswer } from './raw-http.ts'
import type { Request } from './request-table.ts'
import type { Side } from './targets.ts'

/** `check` tells whether the request is still the one that was asked. Several answers: chance chooses among them. */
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

  /** What was answered to the next request; undefined when that was another request. */
  next(request: Request): RawAnswer[] | undefined {
    const [check, ...answers] = this.#lines[this.#next++] ?? []
    if (check !== checkOf(request)) return undefined
    return answers.map(([status, reason, headers, body]) => ({
      status,
      reason,
      headers,
      body: Buffer.from(body, 'latin1'),
    }))
  }
}

/** Private keys, and the whole state: that there was an answer is enough. */
const SECRETS = /^\/v1\/(agent\/connect\/ca\/leaf\/|snapshot$)/

export class Recorder {
  readonly #lines: Line[] = []

  add(request: Request, answers: readonly RawAnswer[]): void {
    this.#lines.push([
      checkOf(request),
      ...answers.map(({ status, reason, headers, body }): Line[1] & {} => [
        status,
        reason,
        headers.filter((header) => !PASSED_OVER.test(header)),
        status === 200 && SECRETS.test(request.url) ? '' : body.toString('latin1'),
      ]),
    ])
  }

  write(table: string, requests: readonly Request[], { ports, begin }: Side): void {
    const asked = JSON.stringify(requests)
    const text = [{ ports, begin }, ...this.#lines].map((line) => JSON.stringify(line)).join('\n')
    const path = pathOf(table)
    mkdirSync(dirname(path), { recursive: true })
    const params = { [constants.BROTLI_PARAM_LGWIN]: constants.BROTLI_MAX_WINDOW_BITS }
    writeFileSync(path, brotliCompressSync(withoutChance(text, asked), { params }))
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

/** Ids that the agent made up get numbers in their place: two recordings then differ where the answers do. */
function withoutChance(text: string, asked: string): string {
  const known = new Map<string, string>()
  return text.replace(/\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b/g, (id) => {
    if (!known.has(id)) {
      const number = `0000000e-0000-4000-8000-${String(known.size).padStart(12, '0')}`
      known.set(id, asked.includes(id) || id.startsWith('99999999-') ? id : number)
    }
    return known.get(id)!
  })
}
