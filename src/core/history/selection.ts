/** Which events a request selects, and how much of each its token may see. ACLs apply to the recorded names. */
import { fold } from '../../base/text/text.ts'
import { type HistoryRequest, isFailoverEvent, type StoredEvent } from '../../model/catalog/history.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { maySeeCallers, maySeeCatalogIdentity } from '../acl/callers.ts'
import { readScope } from '../acl/read-scope.ts'
import type { Field, Fields } from '../filter/fields.ts'
import { importedAuthorizer } from '../methods/catalog/imported.ts'

const text: Field = { kind: 'text' }
const TEXT_FIELDS =
  'Type Node ServiceName Service ServiceID Address CheckID CheckName Status Previous Output Cause AccessorID Identity CallerAddress Author Reason Target'

/** What a filter expression can test. `Service` is short for `ServiceName`. */
export const EVENT_FIELDS: Fields = {
  ...Object.fromEntries(TEXT_FIELDS.split(' ').map((name) => [name, text])),
  Tags: { kind: 'list', of: text },
}

/** An event matches a filter if one of these does: that of a whole node also counts for its services and instances. */
export function filterRows(event: StoredEvent): object[] {
  // The check of a drain or of maintenance is critical, but a filter for failures must not match it.
  const isPlanned = /^(drain|maintenance)-/.test(event.Type)
  const row = isPlanned ? { ...event, Status: '', Previous: '' } : event
  const rowOf = (name: string, ServiceID: string) => ({ ...row, ServiceName: name, Service: name, ServiceID })
  return [
    ...[event.ServiceName, ...event.Services].map((name) => rowOf(name, event.ServiceID)),
    ...event.Instances.map(([name, id]) => rowOf(name, id)),
  ]
}

/** Whether no event can be visible to the token, as for an anonymous one under default deny. */
export function seesNoEvent(authorizer: Authorizer): boolean {
  const nodes = readScope(authorizer, 'node')
  // A token that may write any service may read everything that is imported.
  return nodes.kind === 'listed' && nodes.names.length === 0 && !authorizer.allowed('service', 'write-any', '')
}

type Selection = Pick<HistoryRequest, 'Node' | 'ServiceName' | 'ServiceID' | 'PeerName'>

/** @returns a function that gives an event as the token may see it, or undefined if it is hidden or not selected */
export function eventSelector(selection: Selection, own: Authorizer): (event: StoredEvent) => StoredEvent | undefined {
  const [node, service, id, peer] = [
    selection.Node,
    selection.ServiceName,
    selection.ServiceID,
    selection.PeerName ?? '',
  ]
  const authorizer = peer === '' ? own : importedAuthorizer(own)
  const mayReadService = (name: string) => authorizer.allowed('service', 'read', name)
  const seesTokens = own.allowed('acl', 'read', '')
  const seesCallers = maySeeCallers(own)
  const same = (wanted: string, actual: string) => fold(wanted) === fold(actual)

  return (event) => {
    if (!same(peer, event.PeerName) || (node !== '' && !same(node, event.Node))) return undefined
    const isOfName = isFailoverEvent(event)
    if (!isOfName && !authorizer.allowed('node', 'read', event.Node)) return undefined
    const isOfNode = event.ServiceID === '' && !isOfName
    if (!isOfNode && (!mayReadService(event.ServiceName) || (id !== '' && !same(id, event.ServiceID)))) return undefined
    // Only readable services count, or the node's events would show where a hidden service runs.
    const Services = event.Services.filter(mayReadService)
    const isOfService = isOfNode ? Services.some((name) => same(service, name)) : same(service, event.ServiceName)
    if (service !== '' ? !isOfService : id !== '' && isOfNode && node === '') return undefined
    return {
      ...event,
      Services,
      Instances: event.Instances.filter(([name]) => mayReadService(name)),
      ...(!seesTokens && { TokenDescription: '' }),
      ...(event.Identity !== '' && !maySeeCatalogIdentity(own, event) && { Identity: '' }),
      ...(!seesCallers && { AccessorID: '', CallerAddress: '', ReportedBy: '' }),
    }
  }
}
