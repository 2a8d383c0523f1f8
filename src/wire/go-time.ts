/**
 * Msgpack codec for Go's time.Time: a raw string with the bytes of `Time.MarshalBinary` (docs/internals/msgpack.md).
 */
import { type GoTime, ZERO_TIME } from '../model/time.ts'
import { marshalTime, unmarshalTime } from '../model/time-binary.ts'
import { MsgpackError } from './msgpack/msgpack.ts'
import type { Codec } from './schema.ts'

export { type GoTime, ZERO_TIME } from '../model/time.ts'

export const time: Codec<GoTime> = {
  write(w, value = ZERO_TIME) {
    w.bytes(marshalTime(value))
  },
  read(r) {
    const raw = r.bytes()
    if (raw === null) return ZERO_TIME
    const value = unmarshalTime(raw)
    if (value === undefined) throw new MsgpackError('mismatch', 'a time was expected', r.at - raw.length)
    return value
  },
  zero: () => ZERO_TIME,
  fields: 0,
  shape: { kind: 'time' },
}
