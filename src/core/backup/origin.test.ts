/** Which older backups a cluster takes for its own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSameData, type Origin } from './origin.ts'

const BASE: Origin = { dataId: '', index: 10, servers: ['a'], trustDomain: 't', signer: 's', schedule: '1' }
const BARE = { trustDomain: '', signer: '', schedule: '' }
const CASES: [string, older: Partial<Origin>, newer: Partial<Origin>, boolean][] = [
  ['the same data ID', { dataId: 'x' }, { ...BARE, dataId: 'x', servers: [] }, true],
  ['another data ID', { dataId: 'x' }, { dataId: 'y' }, false],
  ['an empty cluster of an older version', { dataId: 'x' }, {}, false],
  ['an upgrade onto new servers', {}, { dataId: 'x', servers: ['b'], schedule: '2' }, true],
  ['new servers and a rotated CA', {}, { servers: ['b'], signer: 'r' }, true],
  ['a rotated CA under the snapshot agent', { schedule: '' }, { schedule: '', signer: 'r' }, true],
  ['emptied servers with their old IDs', { schedule: '' }, { trustDomain: 'u', signer: 'r' }, false],
  ['an emptied secondary datacenter', {}, { signer: 'r', schedule: '2' }, false],
  ['an empty cluster whose CA has not started', {}, BARE, false],
  ['an empty cluster with a configured CA', {}, { index: 9, schedule: '2' }, false],
  ['the same servers without a mesh', BARE, BARE, true],
  ['other servers without a mesh', BARE, { ...BARE, servers: ['b'] }, false],
]

for (const [name, older, newer, expected] of CASES) {
  test(name, () => assert.equal(isSameData({ ...BASE, ...older }, { ...BASE, ...newer }), expected))
}
