/** Checks whether two clusters with one datacenter name are in contact. */
import type { AgentMember } from '../../../api/index.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { CLUSTER_TAG, idsDiffer } from '../../../model/cluster/identity.ts'
import { CONTACT_REMEDY, FOLLOW_REMEDY, REFUSED_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import { type Check, isAlive, isServer, reportsOf, seesAllMembers } from '../facts.ts'
import { listOf, spanOf } from '../wording.ts'

/** A contact that lasts is logged again within this time. */
const CURRENT_MS = 120_000
const STRANDED_REMEDY = `This agent has no live server: ${FOLLOW_REMEDY}.`
const BRIDGE_REMEDY =
  'An agent without an ID that lists the servers of both must also forget them, as the manual describes.'

export const otherClusters: Check = function* (facts) {
  const members = facts.members?.filter(isAlive) ?? []
  const contacts = reportsOf(facts)
    .flatMap(({ name, report }) => report.Log.map((problem) => ({ name, ...problem })))
    .filter(({ Message, AgeMs }) => Message === REFUSED_OTHER_CLUSTER && AgeMs < CURRENT_MS)
    .filter(({ name, Fields }) => !hasChangedCluster(name, Fields, members))
  const bridges = members.flatMap(({ Name, Tags }) => (Tags[CLUSTER_TAG] ? [] : Name))
  const isStranded = seesAllMembers(facts) && !members.some(isServer)
  for (const [other, ofOther] of Map.groupBy(contacts, ({ Fields }) => Fields.other_cluster_id)) {
    const Evidence = ofOther.map(({ name, Fields, AgeMs }) => `${name} refused ${Fields.agent} ${spanOf(AgeMs)} ago`)
    const remedies = [
      isStranded ? STRANDED_REMEDY : `Their servers exchange no data. To end the contact: ${CONTACT_REMEDY}.`,
    ]
    if (bridges.length > 0) {
      Evidence.push(`without a cluster ID, and so perhaps in both: ${listOf(bridges)}`)
      remedies.push(BRIDGE_REMEDY)
    }
    yield {
      Severity: 'warning',
      Check: 'other-cluster',
      Summary: `This cluster, ${ofOther[0]!.Fields.cluster_id}, is in contact with another one, ${other}.`,
      Evidence,
      Remedy: `${remedies.join(' ')} This finding ends two minutes after the last refusal.`,
      Manual: isStranded
        ? 'guides/recovery.md#client-agents-without-servers'
        : 'guides/recovery.md#two-clusters-in-contact',
    }
  }
}

/** Whether either side of a refusal has since gone over to the other, as after a recovery. */
function hasChangedCluster(refuser: string, fields: Record<string, string>, members: readonly AgentMember[]): boolean {
  const { cluster_id: logged = '', agent } = fields
  return members.some(({ Name, Addr, Port, Tags: { [CLUSTER_TAG]: id = '' } }) =>
    Name === refuser ? idsDiffer(id, logged) : id === logged && agent === `${Name} (${joinHostPort(Addr, Port)})`,
  )
}
