import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Fields } from '../../../base/logging/log.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { logOutdatedMembers } from './outdated-members.ts'
import type { Pools } from './pools.ts'

const SERVER = { role: 'consul', port: '8300', vsn: '2', build: '1.16.4:' }
const member = (name: string, tags: object, status = 'alive') => ({ name, status, tags }) as SerfMember
const OLD = { proconsul_ft: '12', proconsul_v: '0.6.0' }

/** @returns the members that were logged, when the first is there at the start and the others join */
function logged(isOwnServer: boolean, [first, ...others]: SerfMember[]): string[] {
  const lines: string[] = []
  const error = (_: string, fields?: Fields) => void lines.push(`${fields?.member}: ${fields?.version}`)
  const listeners: ((event: unknown, member: SerfMember) => void)[] = []
  const pools = { lanMembers: () => [first], onMember: (_: string, run: never) => void listeners.push(run) }
  logOutdatedMembers({ now: () => 0, log: { error } }, pools as unknown as Pools, isOwnServer)
  for (const each of others) for (const listener of listeners) listener('join', each)
  return lines
}

const MEMBERS = [
  member('s1', { ...SERVER, proconsul: '1', ...OLD }),
  member('preview', { ...SERVER, proconsul: '1' }),
  member('previous', { ...SERVER, proconsul: '1', proconsul_ft: '13' }),
  member('consul', SERVER),
  member('gone', { ...SERVER, proconsul: '1', ...OLD }, 'left'),
  member('c1', { role: 'node', ...OLD }),
  member('c2', { role: 'node', ...OLD }),
]

test('a server logs each outdated server, and one of many outdated client agents', () => {
  assert.deepEqual(logged(true, MEMBERS), ['s1: Proconsul 0.6.0', 'preview: Proconsul', 'c1: Proconsul 0.6.0'])
})

test('a client agent logs only the outdated servers', () => {
  assert.deepEqual(logged(false, MEMBERS), ['s1: Proconsul 0.6.0', 'preview: Proconsul'])
})
