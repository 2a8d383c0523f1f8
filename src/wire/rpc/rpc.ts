/**
 * Go's net/rpc over Consul's MessagePack dialect (docs/internals/rpc.md). A request and a response each consist of two
 * values, a header and a body. The requests of one stream are served sequentially. This file encodes and frames both
 * directions; the bodies are in methods.ts.
 */

import { Buffer } from 'node:buffer'
import { ByteCollector } from '../../base/bytes/byte-collector.ts'
import { drain, type Slices } from '../../base/slices.ts'
import { isAscii } from '../../base/text/text.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { WriteId } from '../../model/write-id.ts'
import { encodeInSlices, encodeWith, MsgpackError, Reader, type Writer } from '../msgpack/msgpack.ts'
import { ValueScanner } from '../msgpack/stream.ts'
import { type Codec, int, list, map, sparse, struct, text, textOf } from '../schema.ts'
import { queryMeta } from './revalidation.ts'

/**
 * Maximum size of a request's header, which holds a sequence number, a method name, and a validator or a write's
 * identity.
 */
const CALL_HEADER_BYTES_MAX = 4096
/**
 * Maximum request size, equal to that of a Raft command (wire/raft/command.ts). The largest requests are registrations
 * with many checks: HTTP accepts 32 MiB of JSON, and MessagePack, which spells out every field, takes three to four
 * times as much.
 */
const CALL_BYTES_MAX = 128 << 20
/**
 * Maximum size of a response's header, and of its body. It comes from a trusted server. The body can list the whole
 * state, and Consul's error texts can quote a whole request.
 */
const RESPONSE_BYTES_MAX = 1 << 30

export interface CallHeader {
  Seq: number
  ServiceMethod: string
  /** Only in conditional reads and their responses (revalidation.ts). */
  Validator?: string | undefined
  WriteId?: WriteId | undefined
  /** The caller's qualified cluster ID. It holds for the later calls of the stream too. */
  Cluster?: string | undefined
}

/** What a request's header may carry besides its method. */
export type CallExtensions = Pick<CallHeader, 'Validator' | 'WriteId' | 'Cluster'>

export interface ResponseHeader extends Omit<CallHeader, 'WriteId' | 'Cluster'> {
  /** "" for success. */
  Error: string
  /** The query metadata of a conditional read, whose body then has none. */
  Meta?: QueryMeta
}

/** Interned, because every request looks its method up in several tables. */
const methodName = textOf<string>()
const writeId = struct<WriteId>({
  Sender: text,
  Seq: int,
  Floor: int,
  Revision: int,
  Epoch: int,
  Canceled: list(int) as Codec<WriteId['Canceled']>,
  Since: map(int),
})
/**
 * An identified write has this as its `ServiceMethod`, and its own in `Method`. A server that would ignore the
 * identity, and apply every copy, therefore refuses the call, whatever gossip has said of its version.
 */
const IDENTIFIED_WRITE = 'Proconsul.Write'
const callHeader = struct<CallHeader & { Method?: string | undefined }>({
  Seq: int,
  ServiceMethod: methodName,
  Validator: sparse(text),
  Method: sparse(methodName),
  WriteId: sparse(writeId),
  Cluster: sparse(text),
})
const responseHeader = struct<ResponseHeader>({
  Error: text,
  Seq: int,
  ServiceMethod: methodName,
  Validator: sparse(text),
  Meta: sparse(queryMeta),
})

export function encodeCall(seq: number, method: string, body: (w: Writer) => void, validator?: string): Uint8Array {
  return drain(encodeCallInSlices(seq, method, body, { Validator: validator }))
}

/** Throws `MsgpackError` (too-large) for a request over the size limit. */
export function* encodeCallInSlices(
  seq: number,
  method: string,
  body: (w: Writer) => void,
  { Validator, WriteId, Cluster }: CallExtensions = {},
): Slices<Uint8Array> {
  const bytes = yield* encodeInSlices((w) => {
    const [ServiceMethod, Method] = WriteId === undefined ? [method] : [IDENTIFIED_WRITE, method]
    callHeader.write(w, { Seq: seq, ServiceMethod, Validator, Method, WriteId, Cluster })
    body(w)
  })
  if (bytes.length > CALL_BYTES_MAX) throw new MsgpackError('too-large', `more than ${CALL_BYTES_MAX} bytes`, 0)
  return bytes
}

export function encodeResponse(seq: number, method: string, body: (w: Writer) => void): Slices<Uint8Array> {
  return encodeInSlices((w) => {
    responseHeader.write(w, { Error: '', Seq: seq, ServiceMethod: method })
    body(w)
  })
}

/** A larger body is not copied to join its header. */
const JOINED_BYTES_MAX = 64 << 10

/**
 * @param body the encoded data; undefined if it is unchanged, which is sent as an empty map
 * @returns the parts of the response
 */
export function encodeConditionalResponse(
  { Seq, ServiceMethod }: CallHeader,
  validator: string,
  meta: QueryMeta,
  body: Uint8Array | undefined,
): Uint8Array[] {
  const isLarge = body !== undefined && body.length > JOINED_BYTES_MAX
  const first = encodeWith((w) => {
    responseHeader.write(w, { Error: '', Seq, ServiceMethod, Validator: validator, Meta: meta })
    if (body === undefined) w.mapHeader(0)
    else if (!isLarge) w.append(body)
  })
  return isLarge ? [first, body] : [first]
}

/** An error response also has a body: an empty map. */
export function encodeErrorResponse(seq: number, method: string, error: string): Uint8Array {
  return encodeWith((w) => {
    responseHeader.write(w, { Error: shortError(error), Seq: seq, ServiceMethod: method })
    w.mapHeader(0)
  })
}

/** An error may quote input of any size, which each hop would forward and log. */
const ERROR_BYTES_MAX = 3900

/** Omits the middle of a long error text, which is quoted input. Errors are recognized by the words around it. */
export function shortError(error: string): string {
  if (error.length <= ERROR_BYTES_MAX && Buffer.byteLength(error) <= ERROR_BYTES_MAX) return error
  // A UTF-16 code unit takes up to three bytes.
  const kept = isAscii(error.slice(0, 1800)) && isAscii(error.slice(-1800)) ? 1800 : 600
  const omitted = `[${error.length - 2 * kept} characters omitted]`
  return `${error.slice(0, kept)}${omitted}${error.slice(-kept)}`.toWellFormed()
}

/** A complete message of a stream. `body` can be read once. */
export interface Received<Header> {
  header: Header
  body: Reader
  /** Set for a large body. It joins the body's parts, and must finish before `body` is read. */
  joining?: Slices<void>
  /** The size of the header, and of the body unless it was skipped. */
  bytes: number
  /** Set to the size limit if the body exceeded it. The body was then skipped, and `body` has nothing to read. */
  exceededBytesMax?: number
  /** The body was skipped because of `discard`. */
  isDiscarded?: true
}

/** The message without its body. */
export function discarded<Header>({ header }: Received<Header>): Received<Header> {
  return { header, body: new Reader(new Uint8Array(0)), bytes: 0, isDiscarded: true }
}

/** A larger body comes with `joining`. */
const JOINED_AT_ONCE_BYTES_MAX = 16 << 20

/** Splits a byte stream into header and body pairs, regardless of chunk boundaries. */
class PairReader<Header> {
  readonly #readHeader: (r: Reader) => Header
  readonly #headerScanner: ValueScanner
  readonly #bodyScanner: ValueScanner
  readonly #limitOf: (header: Header) => number
  #header: Header | undefined
  #headerBytes = 0
  readonly #parts = new ByteCollector()
  /** Size of the current value so far. Beyond `#limit` it is discarded. */
  #bytes = 0
  #limit = Number.POSITIVE_INFINITY
  #isDiscarding = false

  /**
   * @param bodyBytesMax hard limit: a longer body fails the stream
   * @param limitOf returns the limit for one message: a longer body is skipped, and the stream continues
   */
  constructor(
    readHeader: (r: Reader) => Header,
    headerBytesMax: number,
    bodyBytesMax: number,
    limitOf: (header: Header) => number = () => bodyBytesMax,
  ) {
    this.#readHeader = readHeader
    this.#limitOf = limitOf
    this.#headerScanner = new ValueScanner(headerBytesMax)
    this.#bodyScanner = new ValueScanner(bodyBytesMax)
  }

  /** Whether the reader is at a message boundary. */
  get atBoundary(): boolean {
    return this.#header === undefined && this.#parts.length === 0
  }

  /** The memory that the incomplete message takes. */
  get heldBytes(): number {
    return this.#parts.length
  }

  /**
   * Frees the incomplete body, and skips its rest. The message is then returned without it.
   * @returns whether a body was arriving
   */
  discard(): boolean {
    if (this.#header === undefined) return false
    this.#isDiscarding = true
    this.#parts.clear()
    return true
  }

  /**
   * @param chunk ownership passes to the reader
   * @throws MsgpackError, after which the stream is unusable
   */
  push(chunk: Uint8Array): Received<Header>[] {
    const pairs: Received<Header>[] = []
    let at = 0
    while (at < chunk.length) {
      const scanner = this.#header === undefined ? this.#headerScanner : this.#bodyScanner
      const end = scanner.push(chunk, at)
      const part = chunk.subarray(at, end < 0 ? chunk.length : end)
      this.#bytes += part.length
      const skipped = this.#bytes > this.#limit || this.#isDiscarding
      const isWhole = end >= 0 && this.#bytes === part.length && !skipped
      if (skipped) this.#parts.clear()
      else if (!isWhole) this.#parts.append(part)
      if (end < 0) return pairs
      const joined = isWhole ? part : Buffer.allocUnsafe(this.#parts.length)
      let joining = isWhole ? undefined : copyParts(this.#parts.takeParts(), joined)
      if (joining && (this.#header === undefined || joined.length <= JOINED_AT_ONCE_BYTES_MAX)) {
        drain(joining)
        joining = undefined
      }
      const value = new Reader(joined)
      const bytes = this.#bytes
      this.#bytes = 0
      at = end
      if (this.#header === undefined) {
        this.#header = this.#readHeader(value)
        this.#headerBytes = bytes
        this.#limit = this.#limitOf(this.#header)
      } else {
        const pair = { header: this.#header, body: value, bytes: this.#headerBytes + (skipped ? 0 : bytes) }
        if (bytes > this.#limit) pairs.push({ ...pair, exceededBytesMax: this.#limit })
        else if (skipped) pairs.push({ ...pair, isDiscarded: true })
        else pairs.push(joining ? { ...pair, joining } : pair)
        this.#isDiscarding = false
        this.#header = undefined
        this.#limit = Number.POSITIVE_INFINITY
      }
    }
    return pairs
  }
}

function* copyParts(parts: Uint8Array[], to: Uint8Array): Slices<void> {
  let at = 0
  for (const part of parts) {
    to.set(part, at)
    at += part.length
    yield
  }
}

function readCallHeader(r: Reader): CallHeader {
  const header = callHeader.read(r)
  if (header.WriteId !== undefined) header.ServiceMethod = header.Method ?? ''
  return header
}

export class CallReader extends PairReader<CallHeader> {
  /** @param limitOf a lower limit for the arguments of some methods */
  constructor(bytesMax = CALL_BYTES_MAX, limitOf?: (header: CallHeader) => number) {
    super(readCallHeader, CALL_HEADER_BYTES_MAX, bytesMax, limitOf)
  }
}

export class ResponseReader extends PairReader<ResponseHeader> {
  constructor() {
    super((r) => responseHeader.read(r), RESPONSE_BYTES_MAX, RESPONSE_BYTES_MAX)
  }
}

/**
 * net/rpc's error text for an unknown method.
 * @param isService whether any method of that service is known
 */
export function unknownMethod(name: string, isService: (service: string) => boolean): string {
  const dot = name.lastIndexOf('.')
  if (dot < 0) return `rpc: service/method request ill-formed: ${name}`
  return isService(name.slice(0, dot)) ? `rpc: can't find method ${name}` : `rpc: can't find service ${name}`
}

export { MsgpackError }
