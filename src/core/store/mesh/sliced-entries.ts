/** Recognizes a config entry that concerns so many services that it is applied over several ticks. */
import type { Command } from '../../../model/command.ts'
import { type ConfigEntry, WILDCARD } from '../../../model/config-entries/config-entry.ts'
import type { ReadTxn, Rows } from '../engine/rows.ts'
import { serviceNamePrefix } from '../engine/tables.ts'
import { storedEntry } from './config-entry.ts'
import { SERVICES_PER_STEP } from './each-service.ts'

type State = Pick<Rows, 'read' | 'count'>

export function concernsManyServices(state: State, command: Command): boolean {
  if (command.type !== 'ConfigEntry') return false
  const { Entry } = command.body
  const stored = state.read((txn) => storedEntry(txn, Entry))
  const listed = servicesIn(state, Entry) + (stored === undefined ? 0 : servicesIn(state, stored))
  return listed + servicesValidated(state, Entry) > SERVICES_PER_STEP
}

/** An upper bound of the services for which an entry has derived rows. */
function servicesIn(state: State, entry: ConfigEntry): number {
  const all = state.count('services') + state.count('config-entries')
  const count = (services: readonly { Name: string }[] | null) =>
    (services ?? []).reduce((sum, { Name }) => sum + (Name === WILDCARD ? all : 1), 0)
  switch (entry.Kind) {
    case 'service-intentions':
      return entry.Sources?.length ?? 0
    case 'service-router':
      return entry.Routes?.length ?? 0
    case 'service-splitter':
      return entry.Splits?.length ?? 0
    case 'terminating-gateway':
      return count(entry.Services)
    case 'ingress-gateway':
      return (entry.Listeners ?? []).reduce((sum, { Services }) => sum + count(Services), 0)
    default:
      return 0
  }
}

/** An estimate of the other chains to validate. A service of an ingress gateway brings in all of the gateway's. */
function servicesValidated(state: State, entry: ConfigEntry): number {
  const { Kind, Name } = entry
  if (Kind === 'exported-services') {
    const services = entry.Services ?? []
    return services.length + (services.some((each) => each.Name === WILDCARD) ? state.count('config-entries') : 0)
  }
  if (Kind === 'proxy-defaults') return state.count('config-entries') + state.count('config-references')
  if (Kind === 'service-intentions') return 0
  return state.read((txn) => isBehindIngress(txn, Name)) ? state.count('config-references') : 0
}

function isBehindIngress(txn: ReadTxn, service: string): boolean {
  const references = [...txn.prefix('config-references', serviceNamePrefix(service))]
  return references.some(({ Kind }) => Kind === 'ingress-gateway')
}
