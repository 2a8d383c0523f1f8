/** HTTP messages as lists of fields: validates requests and trailers, and builds responses (RFC 9113 section 8). */
import { asciiUrl, CONTROLS, TOKEN } from '../http.ts'
import { type Field, fieldBytes } from './hpack-table.ts'

/** Connection-specific fields, which HTTP/2 forbids (section 8.2.2). */
const HTTP1_ONLY = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade'])
const FIELD_NAME = /^:?[!#$%&'*+\-.^_`|~0-9a-z]+$/
const CONTENT_LENGTH = /^\d{1,15}$/
const COLON = 0x3a

export class RequestHead {
  method = ''
  /** Always ASCII: other bytes are percent-encoded. Empty for CONNECT. */
  url = ''
  authority: string | undefined
  contentLength: number | undefined
  /** Includes the pseudo-headers. */
  readonly #fields: readonly Field[]

  constructor(fields: readonly Field[]) {
    this.#fields = fields
  }

  /** The size of the header list. */
  get bytes(): number {
    return listBytes(this.#fields)
  }

  /** The first value, by lower-case name. Cookies, which clients may split, are joined (section 8.2.3). */
  header(name: string): string | undefined {
    if (name === 'cookie') return this.#cookies()
    for (const field of this.#fields) if (field.name === name) return field.value
    return name === 'host' ? this.authority : undefined
  }

  /** Alternating names and values, without pseudo-headers. */
  headers(): string[] {
    const headers = this.#fields.flatMap((field) =>
      isPseudo(field) || field.name === 'cookie' ? [] : [field.name, field.value],
    )
    const cookies = this.#cookies()
    return cookies === undefined ? headers : [...headers, 'cookie', cookies]
  }

  #cookies(): string | undefined {
    const values = this.#fields.filter(({ name }) => name === 'cookie').map(({ value }) => value)
    return values.length === 0 ? undefined : values.join('; ')
  }
}

/** The size of a header list, as SETTINGS_MAX_HEADER_LIST_SIZE counts it. */
export function listBytes(fields: readonly Field[]): number {
  let bytes = 0
  for (const field of fields) bytes += fieldBytes(field)
  return bytes
}

/** @returns undefined if the request is malformed */
export function parseRequest(fields: readonly Field[]): RequestHead | undefined {
  const head = new RequestHead(fields)
  let method: string | undefined
  let scheme: string | undefined
  let path: string | undefined
  let sawRegular = false
  for (const field of fields) {
    if (!isValid(field)) return undefined
    const { name, value } = field
    if (!isPseudo(field)) {
      sawRegular = true
      if (name !== 'content-length') continue
      if (head.contentLength !== undefined && head.contentLength !== Number(value)) return undefined
      head.contentLength = Number(value)
    } else if (sawRegular) return undefined
    else if (name === ':method' && method === undefined) method = value
    else if (name === ':scheme' && scheme === undefined) scheme = value
    else if (name === ':path' && path === undefined) path = value
    else if (name === ':authority' && head.authority === undefined) head.authority = value
    else return undefined
  }
  if (method === undefined) return undefined
  head.method = method
  if (method === 'CONNECT') return head.authority && scheme === undefined && path === undefined ? head : undefined
  if (!scheme || path === undefined || (path === '*' && method !== 'OPTIONS')) return undefined
  head.url = asciiUrl(path)
  return head
}

export function areValidTrailers(fields: readonly Field[]): boolean {
  return fields.every((field) => isValid(field) && !isPseudo(field))
}

function isPseudo({ name }: Field): boolean {
  return name.charCodeAt(0) === COLON
}

function isValid(field: Field): boolean {
  field.valid ??= validate(field)
  return field.valid
}

function validate({ name, value }: Field): boolean {
  if (CONTROLS.test(value)) return false
  switch (name) {
    case ':method':
      return TOKEN.test(value)
    case ':path':
      return value.startsWith('/') || value === '*'
    case 'content-length':
      return CONTENT_LENGTH.test(value)
    case 'te':
      return value.toLowerCase() === 'trailers'
    default:
      return FIELD_NAME.test(name) && !HTTP1_ONLY.has(name)
  }
}

/**
 * Converts a response's headers to fields, as alternating names and values. Drops what HTTP/2 forbids.
 * @param headers alternating names, in any case, and values
 * @param date the value of `date`, unless the headers have one
 * @param contentLength undefined if the body is streamed, or the status allows none
 */
export function responseFields(
  status: number,
  headers: readonly string[],
  date: string,
  contentLength: number | undefined,
): string[] {
  const fields = [':status', String(status)]
  let dated = false
  for (let i = 0; i < headers.length; i += 2) {
    const name = fieldName(headers[i]!)
    if (name === 'date') dated = true
    if (name !== '') fields.push(name, headers[i + 1]!)
  }
  if (contentLength !== undefined) fields.push('content-length', String(contentLength))
  if (!dated) fields.push('date', date)
  return fields
}

const CACHED_NAMES_MAX = 256
const fieldNames = new Map<string, string>()

/** @returns the lower-case name, or '' if a handler may not send this header */
function fieldName(header: string): string {
  const cached = fieldNames.get(header)
  if (cached !== undefined) return cached
  const lower = header.toLowerCase()
  const name = TOKEN.test(header) && !HTTP1_ONLY.has(lower) && lower !== 'content-length' ? lower : ''
  if (fieldNames.size === CACHED_NAMES_MAX) fieldNames.clear()
  fieldNames.set(header, name)
  return name
}
