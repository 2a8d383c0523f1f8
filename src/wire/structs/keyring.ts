/** Wire structs of keyring operations (docs/internals/rpc.md). */
import type {
  KeyringOperation,
  KeyringRequest,
  KeyringResponse,
  KeyringResponses,
} from '../../model/cluster/keyring.ts'
import { bool, type Codec, int, list, map, pointer, struct, text, textOf } from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

export const keyringRequest = struct<KeyringRequest>({
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  Operation: textOf<KeyringOperation>(),
  Key: text,
  Forwarded: bool,
  RelayFactor: int,
  LocalOnly: bool,
})

export const keyringResponse = struct<KeyringResponse>({
  WAN: bool,
  Datacenter: text,
  Segment: text,
  Messages: map(text),
  Keys: map(int),
  PrimaryKeys: map(int),
  NumNodes: int,
  Error: text,
})

const response = pointer(keyringResponse)

/** Nil elements are not expected, and are skipped. */
const responses: Codec<KeyringResponse[] | null> = {
  ...(list(response) as Codec<KeyringResponse[] | null>),
  read: (r) =>
    list(response)
      .read(r)
      ?.filter((each) => each !== null) ?? null,
}

export const keyringResponses = struct<KeyringResponses & Consistency>({ ...QUERY_META, Responses: responses })
