/** What `consul doctor`, with and without a name, concludes from an agent's record of denials. */
import type { AclDenial, AgentReport, LoggedProblem } from '../../api/index.ts'
import { callerOf, reasonOf, ruleNoteOf } from '../../cli/acl/denial-text.ts'
import { parseAclError } from '../../model/acl/denial-text.ts'
import { UNKNOWN_ACCESSOR, WITHHELD } from '../../model/acl/denials.ts'
import { RECENT_MINUTES } from './facts.ts'
import { type Finding, shell } from './finding.ts'
import { spanOf } from './wording.ts'

export const DENIALS_MANUAL = 'reference/denials.md'

const REGISTRATION = /^PUT \/v1\/(?:agent\/service|catalog)\/register\b/

export interface Denial extends AclDenial {
  /** Since the latest refusal, by the clock of its agent. */
  ageMs: number
}

type Report = Pick<AgentReport, 'Node' | 'Time' | 'Denials' | 'Log'>

export const isRecent = ({ ageMs }: Denial): boolean => ageMs < RECENT_MINUTES * 60_000

/**
 * The latest first. The log has the latest refused registration too, which stands in where the record
 * withholds the service's name from this token.
 */
export function denialsOf({ Node, Time, Denials, Log }: Report): Denial[] {
  const recorded = Denials.map((each) => ({ ...each, ageMs: Math.max(0, Time - Date.parse(each.LastTime)) }))
  const isNameless = (denial: Denial) => refusedService(denial) === WITHHELD
  if (!recorded.some(isNameless)) return recorded
  const logged = Log.flatMap((each) => loggedRegistration(Node, each) ?? [])
  return logged.length === 0 ? recorded : [...logged, ...recorded.filter((each) => !isNameless(each))]
}

function loggedRegistration(Node: string, { Message, Fields, AgeMs }: LoggedProblem): Denial | undefined {
  const Operation = REGISTRATION.exec(`${Fields.method} ${Fields.url}`)?.[0]
  const error = parseAclError(Fields.error ?? '')
  if (Message !== 'Request error' || Operation === undefined || error?.kind !== 'denied') return undefined
  const denial: Denial = {
    Node,
    Kind: 'denied',
    Origin: 'caller',
    Operation,
    Missing: error.missing ? [error.missing] : [],
    Accessor: error.accessor ?? UNKNOWN_ACCESSOR,
    Description: '',
    Address: Fields.from ?? '',
    Rule: '',
    IsOverridden: false,
    OverridesDeny: false,
    CheckID: '',
    CheckTTLMs: 0,
    Count: 1,
    FirstTime: '',
    LastTime: '',
    ageMs: AgeMs,
  }
  return refusedService(denial) === undefined ? undefined : denial
}

/** The service that a refused request has tried to register. */
export function refusedService({ Operation, Missing: [missing] }: AclDenial): string | undefined {
  const isOfService = missing?.Resource === 'service' && missing.Access === 'write' && missing.Name !== ''
  return isOfService && REGISTRATION.test(Operation) ? missing.Name : undefined
}

export function evidenceOf(denial: Denial): string {
  const { Operation, Accessor, Count, ageMs } = denial
  const token = [UNKNOWN_ACCESSOR, WITHHELD].includes(Accessor) ? '' : `accessor ID ${Accessor}, `
  const when = `${Count === 1 ? '' : `${Count} times, last `}${spanOf(ageMs)} ago`
  const caller = denial.Address === WITHHELD ? '' : ` from ${callerOf(denial)}`
  return `${Operation}${caller}: ${reasonOf(denial)} (${token}${when})`
}

/** @param holder who uses the token, such as "the application" */
export function remedyOf(denial: Denial, holder: string): string {
  const { Kind, Rule, IsOverridden } = denial
  if (Kind === 'unknown-token') return `Give ${holder} a token that exists.`
  if (Kind === 'unresolved-token') return 'Restore the contact between that agent and the servers.'
  if (IsOverridden) return ruleNoteOf(denial)
  if (denial.Missing.length === 0) return 'The error that the caller got may say more.'
  const rule = Rule === '' ? 'that permission.' : `this rule: ${Rule.replaceAll('\n', ' ')}`
  return `${denial.OverridesDeny ? `${ruleNoteOf(denial)} ` : ''}If that should be allowed, give ${holder} a token with ${rule}`
}

export function registrationFinding(denial: Denial, service: string): Omit<Finding, 'Severity' | 'Check'> {
  return {
    Summary: `The registration of ${service} was refused, because the caller's token lacks service:write on it.`,
    Evidence: [evidenceOf(denial)],
    Remedy: denial.IsOverridden
      ? ruleNoteOf(denial)
      : `Create a token with "${shell`consul acl token create -service-identity=${service}`}", and register the service again with it.`,
    Manual: 'guides/troubleshooting.md#acls',
  }
}

/**
 * Explains a check whose TTL has expired. No heartbeat was accepted within the last TTL, so one that was refused within
 * it would have been in time. An earlier refusal may have been followed by accepted ones, and a single one may be a
 * stranger's.
 * @param denials those of the check's agent
 */
export function heartbeatFinding(
  { CheckID, Output }: { CheckID: string; Output: string },
  denials: readonly Denial[],
): Omit<Finding, 'Severity' | 'Check'> | undefined {
  const denial = denials.find((each) => each.CheckID === CheckID)
  if (denial === undefined || !Output.startsWith('TTL expired')) return undefined
  const isWithinTtl = denial.ageMs <= denial.CheckTTLMs
  const isInTime = isWithinTtl && denial.Count > 1
  if (!isWithinTtl && !isRecent(denial)) return undefined
  const expired = `The TTL of the check ${CheckID} on ${denial.Node} has expired`
  const remedy = remedyOf(denial, 'the application')
  return {
    Summary: isInTime
      ? `${expired}, because ACLs refuse its heartbeats: ${reasonOf(denial)}.`
      : `${expired}, and ACLs refused a heartbeat ${spanOf(denial.ageMs)} ago. Whether that is the cause is not known.`,
    Evidence: [evidenceOf(denial), ...(isWithinTtl ? [] : ['no heartbeat has arrived within the last TTL'])],
    Remedy: isInTime ? remedy : `Check that the application still sends heartbeats, more often than the TTL. ${remedy}`,
    Manual: DENIALS_MANUAL,
  }
}
