import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NODE_PROBE_DEFAULTS, type NodeProbeSettings } from '../../../model/catalog/agentless.ts'
import { vetPoll } from './agentless.ts'

/** The token may write all nodes and services, and the keys under `own/`. */
function poll(settings: Partial<NodeProbeSettings>): void {
  const NodeProbes = { ...NODE_PROBE_DEFAULTS, ...settings }
  const Settings = { NodeMeta: {}, PassingThreshold: 0, CriticalThreshold: 0, ESMService: '', NodeProbes }
  const progress = { PingProblem: '', Epoch: '', Sequence: 0, Capacity: 1, Slots: 1, Reports: [] }
  const allowed = (resource: string, _: string, name: string) => resource !== 'key' || name.startsWith('own/')
  vetPoll({ Node: 'a', Server: false, Instance: '', Settings, ...progress }, { all: false, allowed })
}

test("a checker chooses the prefix of the leader's keys only if it may write there", () => {
  poll({})
  poll({ KVPath: 'own/' })
  assert.throws(() => poll({ KVPath: 'other/' }), /Permission denied/)
})

test("a checker's times for node probes have lower limits", () => {
  assert.throws(() => poll({ IntervalMs: 0 }), /node_probe_interval/)
  assert.throws(() => poll({ ReconnectTimeoutMs: 0 }), /node_reconnect_timeout/)
})
