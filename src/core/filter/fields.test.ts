/** Tests selectors of Consul's structs whose fields our rows omit or hold in another type. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_SERVICE } from '../../model/catalog/service.ts'
import { NO_INTENTION } from '../../model/mesh/intention.ts'
import { INTENTION_FIELDS, MEMBER_FIELDS, NODE_FIELDS, NODE_INFO_FIELDS, NODE_SERVICE_FIELDS } from './fields.ts'
import { matchesNow } from './filter.ts'

const logging = { ...NO_SERVICE, Proxy: { AccessLogs: { Enabled: true }, EnvoyExtensions: [{ Name: 'builtin/lua' }] } }

for (const [fields, row, expression, expected] of [
  [MEMBER_FIELDS, { Addr: '10.0.0.1' }, 'Addr is not empty', true],
  [MEMBER_FIELDS, { Addr: '10.0.0.1' }, 'Addr is empty', false],
  [NODE_FIELDS, { Node: 'a' }, 'Partition == ""', true],
  [NODE_INFO_FIELDS, { PeerName: 'east' }, 'PeerName == "east" and Partition == ""', true],
  [INTENTION_FIELDS, { ...NO_INTENTION, SourcePeer: 'east' }, 'SourcePeer == "east" and SourcePartition == ""', true],
  [NODE_SERVICE_FIELDS, logging, 'Proxy.AccessLogs.Enabled == true', true],
  [NODE_SERVICE_FIELDS, logging, 'Proxy.EnvoyExtensions.Name == "builtin/lua"', true],
  [NODE_SERVICE_FIELDS, NO_SERVICE, 'Proxy.AccessLogs.Enabled == false', true],
  [NODE_SERVICE_FIELDS, NO_SERVICE, 'Proxy.EnvoyExtensions is empty', true],
  [NODE_SERVICE_FIELDS, { ...NO_SERVICE, Weights: null }, 'Weights.Passing == 0', false],
] as const) {
  test(`${expression} is ${expected}`, () => assert.equal(matchesNow(expression, fields, row), expected))
}
