/** An explanation as text. */

import type { DnsExplanation, DnsGroup, DnsInstance, DnsReason } from '../../../api/index.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { escapeControls } from '../../../base/text/controls.ts'
import { drainIdOf } from '../../../model/catalog/drain-check.ts'

/** Instances to show of each group. `-format=json` has more. */
const SHOWN_MAX = 5

/** Each completes "In the answer" or "Left out". */
export const REASON_TEXTS: Record<DnsReason, string> = {
  included: '',
  'failing-open': 'although a check fails, because the service fails open',
  outdated: 'because the agent has not yet seen a failure or deregistration',
  'service-denied': 'because the DNS token lacks service:read',
  'node-denied': 'because the DNS token lacks node:read',
  denied: 'because the DNS token may not read the service or the node',
  'not-synced': 'because the agent has not synced the registration to the catalog',
  drained: 'because the instance or its node is drained',
  'node-maintenance': 'because the node is in maintenance mode',
  'service-maintenance': 'because the instance is in maintenance mode',
  'node-check': 'because a check of the node is critical',
  'service-check': 'because a check of the service is critical',
  warning: 'because a check has a warning, and only passing instances count',
  'unusable-address': 'because the address is neither an IP address nor a valid host name',
  'not-yet-seen': "because the agent's view of the catalog is out of date",
  'other-family': 'because the address is of the other IP family',
  'host-name': 'because the address is a host name, and others have IP addresses',
  'not-selected': 'because instance selection prefers others',
  'query-filter': "because of the prepared query's filters or preferences",
  port: 'because the named port is missing',
  tag: 'because the tag is missing',
}

export function formatExplanation({ Explanation }: { Explanation: DnsExplanation }): string {
  const { Name, Type, Agent, Answer, Groups } = Explanation
  const lines = [`${Name} ${Type}${Agent.Node && ` on ${Agent.Node}`}${Answer ? `: ${answerText(Answer)}` : ''}`]
  if (Agent.Token !== undefined) lines.push(tokenText(Agent))
  if (Explanation.FailedOverTo !== undefined) lines.push(`Failed over to ${Explanation.FailedOverTo}`)
  for (const group of Groups) {
    const verdict = `${group.InAnswer ? 'In the answer' : 'Left out'} ${REASON_TEXTS[group.Reason]}`.trimEnd()
    lines.push('', `${verdict}: ${group.Count}`)
    for (const line of instanceLines(group, SHOWN_MAX)) lines.push(`  ${line}`)
  }
  return lines.map(escapeControls).join('\n')
}

function answerText({ Code, Records, UdpRecords }: NonNullable<DnsExplanation['Answer']>): string {
  const text = `${Code} with ${Records} ${Records === 1 ? 'record' : 'records'}`
  return UdpRecords < Records ? `${text}, of which a client without EDNS gets ${UdpRecords} over UDP` : text
}

export function tokenText({ Token, AccessorID }: DnsExplanation['Agent']): string {
  if (Token === 'anonymous')
    return 'DNS uses the anonymous token, since the agent has neither a dns nor a default token'
  if (AccessorID === undefined && Token === 'default')
    return "DNS uses the agent's default token, or else the anonymous one"
  return `DNS uses the agent's ${Token} token${AccessorID === undefined ? '' : `, with the accessor ID ${AccessorID}`}`
}

export function instanceLines({ Instances, Count }: DnsGroup, shownMax: number): string[] {
  const lines = Instances.slice(0, shownMax).map(instanceText)
  return Count > lines.length ? [...lines, `and ${Count - lines.length} more`] : lines
}

function instanceText({ Node, ID, Address, Port, Checks }: DnsInstance): string {
  const address = Address && ` (${Port === 0 ? Address : joinHostPort(Address, Port)})`
  const checks = Checks.map(({ CheckID, Status, Output }) => {
    if (drainIdOf(CheckID) !== undefined) return `; ${Output} (drain ${drainIdOf(CheckID)})`
    return `; ${CheckID} is ${Status}${Output.trim() && `: ${Output.trim()}`}`
  })
  return escapeControls(`${ID && `${ID} on `}${Node}${address}${checks.join('')}`)
}
