/** Describes events in English, for `consul history` and for chat messages. The results may contain any character. */
import { shownAuthor } from './drain.ts'
import { type EventType, type HistoryEvent, isFailoverEvent } from './history.ts'

const SERF_CHECK_ID = 'serfHealth'
const SERVICES_NAMED_MAX = 5
const TAGS_NAMED_MAX = 16

const CAUSES: Record<HistoryEvent['Cause'], string> = {
  '': '',
  request: 'requested',
  reload: "removed from the agent's configuration",
  'critical-timeout': 'critical for longer than deregister_critical_service_after',
  'unknown-to-agent': "removed by the node's agent, which does not know it",
  replaced: 'replaced by another registration',
  'lease-expired': 'its lease was not renewed',
  'node-left': 'the node left the cluster',
  'node-reaped': 'the node was reaped after it had failed',
  'node-unreachable': 'the node did not answer pings',
  expired: 'its time was up, or its target is gone',
  unknown: 'cause unknown',
  'not-recorded': 'this server was not recording',
  snapshot: 'this server loaded a snapshot',
  lost: 'files were damaged, or could not be written',
  retention: 'older events were deleted',
}

const ACTIONS: Record<EventType, string> = {
  'instance-registered': 'registered',
  'instance-deregistered': 'deregistered',
  'node-registered': 'registered',
  'node-deregistered': 'deregistered',
  health: '',
  'check-removed': 'check removed',
  'maintenance-started': 'in maintenance',
  'maintenance-ended': 'maintenance ended',
  'drain-started': 'drained',
  'drain-ended': 'drain ended',
  leader: 'became leader',
  gap: 'gap',
  'tag-added': 'tag added',
  'tag-removed': 'tag removed',
  'failover-started': 'failed over',
  'failover-ended': 'failover ended',
}

/** Such as "web-1 (web) on app-1". */
export function subjectOf({ Type, Node, ServiceID, ServiceName }: HistoryEvent): string {
  if (Type === 'gap') return 'history'
  if (isFailoverEvent({ Type })) return `service ${ServiceName}`
  if (ServiceID === '') return `${Type === 'leader' ? 'server' : 'node'} ${Node}`
  return `${ServiceID}${ServiceID === ServiceName ? '' : ` (${ServiceName})`} on ${Node}`
}

/** A word or two, such as "deregistered". */
export function actionOf({ Type, CheckID, Status }: Pick<HistoryEvent, 'Type' | 'CheckID' | 'Status'>): string {
  // A later version may have further types.
  if (Type !== 'health') return ACTIONS[Type] ?? Type
  if (Status === 'passing') return 'recovered'
  return CheckID === SERF_CHECK_ID ? 'failed' : Status
}

export function detailsOf(event: HistoryEvent): string {
  const { Type, CheckID, CheckName, Output, Cause, Author, Reason, Repeats, Since, Address, Tags = [] } = event
  const isAboutCheck = Type === 'health' || Type === 'check-removed'
  const parts = [
    isFailoverEvent(event) &&
      `${Type === 'failover-started' ? 'to' : 'was answered from'} ${event.Target}${Tags.length > 0 ? `, for the tag ${Tags[0]}` : ''}`,
    Type.startsWith('tag-') && someOf(Tags, TAGS_NAMED_MAX),
    Type === 'gap' && Reason === '' && `events ${Since === null ? 'before this' : `since ${Since}`} are missing`,
    Repeats > 0 && `flapping, ${Repeats + 1} changes since ${Since}`,
    Type.endsWith('-registered') && Address,
    Type.startsWith('instance-') && Tags.length > 0 && `tags ${someOf(Tags, TAGS_NAMED_MAX)}`,
    Reason && (shownAuthor(Author) ? `${Author}: ${Reason}` : Reason),
    [CAUSES[Cause] ?? Cause, requesterOf(event)].filter(Boolean).join(' '),
    event.Services.length > 0 && `affects ${someOf(event.Services, SERVICES_NAMED_MAX)}`,
    isAboutCheck && `check ${CheckName || CheckID}${Output.trim() && `: ${Output.trim()}`}`,
  ]
  return parts.filter(Boolean).join('; ')
}

function requesterOf({
  Cause,
  AccessorID,
  Identity,
  TokenDescription,
  CallerAddress,
  ReportedBy,
}: HistoryEvent): string {
  // For other causes the token is just the agent's own.
  if (Cause !== 'request' && Cause !== 'unknown' && Cause !== '') return ''
  const parts = [
    Identity && `by ${Identity}`,
    AccessorID && `with token ${AccessorID}`,
    !Identity && TokenDescription && `("${TokenDescription}")`,
    CallerAddress && `from ${CallerAddress}`,
    ReportedBy && "according to the node's agent",
  ]
  return parts.filter(Boolean).join(' ')
}

function someOf(names: readonly string[], max: number): string {
  return `${names.slice(0, max).join(', ')}${names.length > max ? ` and ${names.length - max} more` : ''}`
}
