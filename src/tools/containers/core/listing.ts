/** What `consul containers list` shows: for each container, what it is registered as, or why it is not. */
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Container } from './container.ts'
import { reasonToSkip } from './instances.ts'
import type { Observed, Plan, Settings } from './plan.ts'
import type { Registration } from './registered.ts'

export interface ListedInstance {
  ID: string
  Service: string
  Address: string
  Status: 'passing' | 'warning' | 'critical'
}

export interface ListedContainer {
  ID: string
  Name: string
  /** `gone` if only its instances are left. */
  State: Container['state'] | 'unknown' | 'gone'
  Instances: ListedInstance[]
  Notes: string[]
}

const IS_SYNC_RUNNING = 'check that "consul containers sync" runs with the same flags, and read its log'

/** @param deniedNames the services that the caller's token may not write */
export function listContainers(
  { containers, unknown, registered }: Observed,
  { changes, notes }: Plan,
  settings: Settings,
  deniedNames: ReadonlySet<string>,
): ListedContainer[] {
  const marked = [...registered.byId.values()].filter(({ marks }) => marks.owner !== '')
  const byContainer = Map.groupBy(marked, ({ marks }) => marks.id)
  const pending = Map.groupBy(
    changes.filter(({ isMissing }) => isMissing),
    ({ container }) => container,
  )
  const row = (ID: string, Name: string, State: ListedContainer['State'], reasons: string[]): ListedContainer => {
    const own = byContainer.get(ID) ?? []
    const Instances = own.map((each) => instanceOf(each, settings.hostAddress))
    return { ID, Name, State, Instances, Notes: [...new Set([...reasons, ...own.flatMap(failureOf)])] }
  }
  const rows = containers.map((container) => {
    const { id, name, state } = container
    const isRegistered = byContainer.has(id)
    if (state === 'stopped' && isRegistered) return row(id, name, state, [`it is still registered: ${IS_SYNC_RUNNING}`])
    const skipped = isRegistered ? undefined : reasonToSkip(container, settings.readsEnvironment)
    if (skipped !== undefined) return row(id, name, state, [skipped])
    if (state === 'stopped' || (state === 'crashed' && !isRegistered))
      return row(id, name, state, ['it is not running'])
    const missing = (pending.get(name) ?? []).map(({ serviceName }) =>
      deniedNames.has(serviceName)
        ? `${serviceName} is not registered, and this token lacks service:write on it`
        : `${serviceName} is not registered: ${IS_SYNC_RUNNING}`,
    )
    return row(id, name, state, [...(notes.get(id) ?? []), ...missing])
  })
  const existing = new Set(containers.map(({ id }) => id))
  for (const id of unknown) rows.push(row(id, id.slice(0, 12), 'unknown', ['the engine fails to inspect it']))
  for (const [id, [first]] of byContainer)
    if (!existing.has(id) && !unknown.has(id) && first!.marks.owner === settings.owner)
      rows.push(row(id, id.slice(0, 12), 'gone', [`it is still registered: ${IS_SYNC_RUNNING}`]))
  return rows.sort((a, b) => (a.Name < b.Name ? -1 : 1))
}

const checksOf = ({ stateCheck, probe, otherChecks }: Registration) =>
  [stateCheck, probe, ...otherChecks].filter((check) => check !== undefined)

function instanceOf(registration: Registration, hostAddress: string): ListedInstance {
  const { ID, Service, Address, Port } = registration.service
  const has = (status: string) => checksOf(registration).some(({ Status }) => Status === status)
  const Status = has('critical') ? 'critical' : has('warning') ? 'warning' : 'passing'
  return { ID, Service, Address: joinHostPort(Address || hostAddress, Port), Status }
}

function failureOf(registration: Registration): string[] {
  const failing = checksOf(registration).find(({ Status }) => Status !== 'passing')
  if (failing === undefined) return []
  const [reason = ''] = (failing.Output || failing.Notes || 'no result yet').split('\n', 1)
  return [`check "${failing.Name}": ${reason.slice(0, 160)}`]
}
