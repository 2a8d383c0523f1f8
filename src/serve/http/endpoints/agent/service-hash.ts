/**
 * The hash of a service's content, as Consul takes it of the struct that it answers with: proxies that know it from one
 * agent need not follow their registration anew at another. Source: `AgentService` in github.com/hashicorp/consul/api.
 */
import { hashOf } from '../../../../model/config-entries/content-hash.ts'
import { omit } from '../../../../model/field-tables.ts'
import { plainStruct } from '../../../../model/fields.ts'
import { apiService } from '../../../../model/service.ts'

/** Without the fields tagged `hash:"ignore"`. */
const agentService = plainStruct(
  apiService.name,
  omit(apiService.fields, 'Namespace', 'Partition', 'Datacenter', 'Locality'),
)

/** @param json the answer without its hash. A field that is not there is unset. */
export function serviceHash(json: string): string {
  return hashOf(agentService, JSON.parse(json)).toString(16)
}
