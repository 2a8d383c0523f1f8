/**
 * The content hash of a service, computed over the response struct exactly as Consul does, so that a proxy's hash stays
 * valid across agents. Source: `AgentService` in github.com/hashicorp/consul/api.
 */

import { apiService } from '../../../../model/catalog/service.ts'
import { hashOf } from '../../../../model/config-entries/content-hash.ts'
import { omit } from '../../../../model/field-tables.ts'
import { plainStruct } from '../../../../model/fields.ts'

/** Consul's `AgentService` struct without the fields tagged `hash:"ignore"`. */
const HASHED = omit(apiService.fields, 'Namespace', 'Partition', 'Datacenter', 'Locality')
const withPorts = plainStruct(apiService.name, HASHED)
/** Consul 1.16 has no `Ports`, and even an empty field would change the hash. */
const withoutPorts = plainStruct(apiService.name, omit(HASHED, 'Ports'))

/** @param json the response without its hash; missing fields have their zero value */
export function serviceHash(json: string): string {
  const service = JSON.parse(json)
  return hashOf(service.Ports === undefined ? withoutPorts : withPorts, service).toString(16)
}
