/** The rows of Raft, autopilot, the keyring and snapshots. */
import { consul, del, own, post, put, read, row } from '../row.ts'

const KEYRING = '/v1/operator/keyring'
const installKey = post(KEYRING, { Key: '{gossipKey}' })
const removeKey = del(KEYRING, { Key: '{gossipKey}' })
const setAutopilot = put('/v1/operator/autopilot/configuration', {
  CleanupDeadServers: true,
  LastContactThreshold: '{number}ms',
  MaxTrailingLogs: 250,
  ServerStabilizationTime: '10s',
})
const GATE = 'consul-ai'
const scans = true

export const OPERATOR_ROWS = [
  read('/v1/status/leader', '127.0.0.1'),
  read('/v1/status/peers', '127.0.0.1'),
  read('/v1/operator/raft/configuration', '"server"'),
  read('/v1/operator/autopilot/configuration', '"CleanupDeadServers"', { write: setAutopilot, shows: '{number}ms' }),
  row(setAutopilot, 'true'),
  read('/v1/operator/autopilot/health', '"server"'),
  read('/v1/operator/autopilot/state', '"server"'),
  read(KEYRING, '{primaryGossipKey}'),
  row(installKey, '', { after: [removeKey] }),
  row(put(KEYRING, { Key: '{primaryGossipKey}' }), ''),
  row(removeKey, '', { before: [installKey] }),
  // The first byte of gzip.
  read('/v1/snapshot', '\x1f'),

  row(consul('operator raft list-peers'), 'leader'),
  row(consul('operator autopilot get-config'), 'CleanupDeadServers'),
  row(consul('operator autopilot set-config -max-trailing-logs={number}'), 'updated'),
  row(consul('operator autopilot state'), 'Healthy'),
  row(consul('keyring -list'), '{primaryGossipKey}'),
  row(consul('snapshot save saved.snap'), 'Saved and verified', { scans }),
  row(consul('snapshot inspect {snapshot}'), 'KVS', { scans }),

  own(
    read('/v1/operator/replicas', '{'),
    row(put('/v1/operator/replicas/compare'), '{', { scans }),
    read('/v1/operator/backups', '['),
    read('/v1/operator/top', '{'),
    read('/v1/operator/features', GATE),
    read(`/v1/operator/feature/${GATE}`, GATE),
    row(put(`/v1/operator/feature/${GATE}`, { Enabled: false }), ''),
    row(consul('operator replicas status'), ''),
    row(consul('operator replicas compare'), '', { scans }),
    row(consul('operator top'), ''),
    row(consul('operator feature list'), GATE),
    row(consul(`operator feature get ${GATE}`), GATE),
    row(consul(`operator feature set ${GATE} disabled`), GATE),
    row(consul('snapshot decode {snapshot}'), '{key}'),
  ),

  row(put('/v1/snapshot', undefined, { bodyFile: '{snapshot}' }), '', { scans, last: true }),
  row(consul('snapshot restore {snapshot}'), 'Restored', { scans, last: true }),
].flat()
