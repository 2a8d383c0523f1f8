/** Whether two states say the same, in the words of a failed test. What may differ between versions is passed over here. */

import type { Level } from './fixture.ts'
import { recordsOf } from './records.ts'

const COUNTERS = 16
/** Servers of 1.8 write one of them, however many there are. */
const AUTH_METHODS = 27

/**
 * Counters of what is not looked up by them here. And servers since 1.16 count some things for all clusters together as well.
 */
const OTHER_COUNTERS =
  /"Key":"(?:kind_service_names|mesh-topology|connect-intentions|service_kind|nodes|services|checks)/

/** @returns a line for each record that only one has; none when they are alike */
export function differences(ours: Uint8Array, theirs: Uint8Array, level: Level = '1.16.4'): string[] {
  const [own, other] = [recordsOf(ours), recordsOf(theirs)]
  const found: string[] = []
  for (const type of new Set([...own.keys(), ...other.keys()])) {
    if (level === '1.8.7' && (type === COUNTERS || type === AUTH_METHODS)) continue
    const [a, b] = [own, other].map((records) => comparable(type, records.get(type) ?? []))
    for (const record of a!.filter((each) => !b!.includes(each))) found.push(`${type} only ours:   ${record}`)
    for (const record of b!.filter((each) => !a!.includes(each))) found.push(`${type} only theirs: ${record}`)
  }
  return found
}

function comparable(type: number, records: string[]): string[] {
  if (type !== COUNTERS) return records
  const own = records.map((record) => record.replace('"peer.~:', '"'))
  return own.filter((record) => !OTHER_COUNTERS.test(record))
}
