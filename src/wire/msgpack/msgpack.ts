/**
 * The MessagePack dialect of go-msgpack 0.5.x, as used by Consul 1.8: one raw type for strings and bytes, the shortest
 * integer encoding, and floats that are never narrowed (docs/internals/msgpack.md). Structs are handled in schema.ts,
 * and value boundaries in a stream in msgpack/stream.ts.
 *
 * The reader checks every length and count against the remaining input before allocating.
 */
export { MsgpackError, type MsgpackErrorReason } from './format.ts'
export { type Allowance, ReadLimits } from './read-limits.ts'
export { DEPTH_MAX, Encoded, FIELDS_FREE, Reader, setEntry } from './reader.ts'
export { decodeInSlices, SLICE_BYTES } from './sliced-decoding.ts'
export { encodeInSlices } from './sliced-encoding.ts'
export { type Dialect, encodeWith, Writer } from './writer.ts'
