/** What a notification is about: a check, or the presence of an instance or node in the catalog. */
import { fold } from '../../base/text/text.ts'
import type { StoredEvent } from '../../model/catalog/history.ts'

/** A node has only `Node`, and an instance has no `CheckID`. */
export type SubjectName = Pick<StoredEvent, 'Node' | 'ServiceName' | 'ServiceID' | 'CheckID'>

/** A check that does not exist is `ok`, and that of maintenance or a drain is `critical`. */
export type Condition = 'ok' | 'warning' | 'critical' | 'absent'

export const isRegistration = ({ Type }: StoredEvent) => Type === 'instance-registered' || Type === 'node-registered'
export const isRemoval = ({ Type }: StoredEvent) => Type === 'instance-deregistered' || Type === 'node-deregistered'
export const isDrain = ({ Type }: Pick<StoredEvent, 'Type'>) => Type === 'drain-started' || Type === 'drain-ended'
export const isTagChange = ({ Type }: StoredEvent) => Type === 'tag-added' || Type === 'tag-removed'

/** Elections, gaps, failovers, changes of tags and the drains of absent instances have none. */
export const hasSubject = (event: StoredEvent) => event.CheckID !== '' || isRegistration(event) || isRemoval(event)

export function subjectKey({ Node, ServiceName, ServiceID, CheckID }: SubjectName): string {
  return fold(JSON.stringify([Node, ServiceName, ServiceID, CheckID]))
}

/** The key of the instance or node to which the subject belongs. */
export const targetKey = (name: SubjectName) => subjectKey({ ...name, CheckID: '' })

/** The key of the instance's tag that an event is about. */
export const tagKey = (event: StoredEvent) => JSON.stringify([event.PeerName, subjectKey(event), event.Tags])

function conditionOfStatus(status: string): Condition {
  return status === 'critical' || status === 'warning' ? status : 'ok'
}

export function conditionAfter(event: StoredEvent): Condition {
  return isRemoval(event) ? 'absent' : conditionOfStatus(event.Status)
}

export function conditionBefore(event: StoredEvent): Condition {
  return isRegistration(event) ? 'absent' : conditionOfStatus(event.Previous)
}
