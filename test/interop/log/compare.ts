/** Compares two snapshots' states and describes the differences, ignoring those that are expected between versions. */

import type { Level } from './fixture.ts'
import { recordsOf } from './records.ts'

const TABLE_INDEXES = 16
/** Consul 1.8 writes only one auth method to a snapshot, however many there are. */
const AUTH_METHODS = 27

/** Table indexes that Proconsul does not use this way. Consul 1.16 also keeps some across all peers. */
const IGNORED_INDEXES =
  /"Key":"(?:kind_service_names|mesh-topology|connect-intentions|service_kind|nodes|services|checks)/

/** @returns one line per record that only one side has */
export function differences(ours: Uint8Array, theirs: Uint8Array, level: Level = '1.16.4'): string[] {
  const [own, other] = [recordsOf(ours), recordsOf(theirs)]
  const found: string[] = []
  for (const type of new Set([...own.keys(), ...other.keys()])) {
    if (level === '1.8.7' && (type === TABLE_INDEXES || type === AUTH_METHODS)) continue
    const [a, b] = [own, other].map((records) => comparable(type, records.get(type) ?? []))
    for (const record of a!.filter((each) => !b!.includes(each))) found.push(`${type} only ours:   ${record}`)
    for (const record of b!.filter((each) => !a!.includes(each))) found.push(`${type} only theirs: ${record}`)
  }
  return found
}

function comparable(type: number, records: string[]): string[] {
  if (type !== TABLE_INDEXES) return records
  const own = records.map((record) => record.replace('"peer.~:', '"'))
  return own.filter((record) => !IGNORED_INDEXES.test(record))
}
