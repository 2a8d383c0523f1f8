/** Checks whether two clusters with one datacenter name are in contact. */
import { PARTING_REMEDY, REFUSED_OTHER_CLUSTER } from '../../../model/cluster/join-remedy.ts'
import { type Check, reportsOf } from '../facts.ts'
import { spanOf } from '../wording.ts'

/** A contact that lasts is logged again within this time. */
const CURRENT_MS = 120_000

export const otherClusters: Check = function* (facts) {
  const contacts = reportsOf(facts).flatMap(({ name, report }) =>
    report.Log.filter(({ Message, AgeMs }) => Message === REFUSED_OTHER_CLUSTER && AgeMs < CURRENT_MS).map(
      ({ Fields, AgeMs }) => ({ name, Fields, AgeMs }),
    ),
  )
  for (const [other, ofOther] of Map.groupBy(contacts, ({ Fields }) => Fields.other_cluster_id)) {
    yield {
      Severity: 'warning',
      Check: 'other-cluster',
      Summary: `This cluster, ${ofOther[0]!.Fields.cluster_id}, is in contact with another one, ${other}.`,
      Evidence: ofOther.map(({ name, Fields, AgeMs }) => `${name} refused ${Fields.agent} ${spanOf(AgeMs)} ago`),
      Remedy: `Their servers exchange no data. To end the contact, ${PARTING_REMEDY}.`,
      Manual: 'guides/recovery.md#two-clusters-in-contact',
    }
  }
}
