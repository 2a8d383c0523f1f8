/**
 * The content hash of a service, computed over the response struct exactly as Consul does, so that a proxy's hash stays
 * valid across agents. Source: `AgentService` in github.com/hashicorp/consul/api.
 */

import { Buffer } from 'node:buffer'
import type { Slices } from '../../../../base/slices.ts'
import { apiService } from '../../../../model/catalog/service.ts'
import { hashInSteps } from '../../../../model/config-entries/content-hash.ts'
import { omit } from '../../../../model/field-tables.ts'
import { plainStruct } from '../../../../model/fields.ts'
import { decodeJsonInSlices, untyped } from '../../../../wire/json/decode.ts'
import { chunksOf, documentInPart, type Encoded } from '../../../../wire/json/gaps.ts'

/** Consul's `AgentService` struct without the fields tagged `hash:"ignore"`. */
const HASHED = omit(apiService.fields, 'Namespace', 'Partition', 'Datacenter', 'Locality')
const withPorts = plainStruct(apiService.name, HASHED)
/** Consul 1.16 has no `Ports`, and even an empty field would change the hash. */
const withoutPorts = plainStruct(apiService.name, omit(HASHED, 'Ports'))

/** Longer JSON is parsed in steps. */
const PARSED_CHARS_MAX = 64 << 10

/** @param encode returns the response without its hash; missing fields have their zero value */
export function* serviceHash(encode: () => string): Slices<string> {
  const json = documentInPart(encode)
  const isShort = typeof json === 'string' && json.length <= PARSED_CHARS_MAX
  const service: { Ports?: unknown } = isShort ? JSON.parse(json) : yield* parseInSteps(json)
  return (yield* hashInSteps(service.Ports === undefined ? withoutPorts : withPorts, service)).toString(16)
}

function* parseInSteps(json: Encoded): Slices<object> {
  const parts: Uint8Array[] = []
  yield
  for (const chunk of chunksOf([json])) {
    parts.push(Buffer.from(chunk))
    yield
  }
  return (yield* decodeJsonInSlices(Buffer.concat(parts), untyped)) as object
}
