/** The rows of keys, transactions and sessions. */
import { keyOf, range, sessionOf } from '../data.ts'
import { type Change, consul, del, get, own, put, read, row, unseen, watch } from '../row.ts'

const putKey = put('/v1/kv/{key}', '{value}')
const putNew = put('/v1/kv/new/{fresh}', '{value}')
const deleteNew = del('/v1/kv/new/{fresh}')
const putTree = put(
  '/v1/txn',
  range(50).map((n) => ({ KV: { Verb: 'set', Key: `new/{fresh}/${n}`, Value: '{value64}' } })),
)
const deleteTree = del('/v1/kv/new/{fresh}/?recurse')
const acquire = put('/v1/kv/locks/{session}?acquire={session}', '{value}')
const release = put('/v1/kv/locks/{session}?release={session}', '{value}')
const createSession = put('/v1/session/create', sessionOf('{sessionNode}', '{fresh}'))
const destroySession = put('/v1/session/destroy/{ID}')
const setRetention = put('/v1/kv-retention/new/{fresh}?versions=5')
const deleteRetention = del('/v1/kv-retention/new/{fresh}')
/** Only these keys have a history. */
const setup = [put('/v1/kv-retention/versioned/?versions=10')]
const putVersioned = put('/v1/kv/versioned/{fresh}', '{value}')
/** Two versions of a key. `{ModifyIndex}` is that of the first. */
const versions = { setup, before: [putVersioned, get('/v1/kv/versioned/{fresh}'), { ...putVersioned, body: 'second' }] }

export const KEY: Change = { write: putKey, shows: '{value64}' }
const NEW_KEY: Change = { write: put('/v1/kv/{folder}{fresh}'), shows: '{fresh}', undo: del('/v1/kv/{folder}{fresh}') }
const SESSION: Change = { write: createSession, shows: '{fresh}', undo: destroySession }

const exported = range(100).map((n) => ({ key: `new/{fresh}/${n}`, flags: 0, value: '{value64}' }))

export const KV_ROWS = [
  read('/v1/kv/{key}', '"{key}"', KEY),
  read('/v1/kv/{anyKey}', '"{anyKey}"'),
  read('/v1/kv/{key}?raw', 'value-', { ...KEY, shows: '{value}' }),
  read('/v1/kv/{key}?stale', '"{key}"', unseen(KEY)),
  read('/v1/kv/{key}?consistent', '"{key}"'),
  row(get('/v1/kv/{fresh}', { status: 404 }), ''),
  read('/v1/kv/{folder}?recurse', '"{key}"', KEY),
  read('/v1/kv/{folder}?keys', '"{key}"', NEW_KEY),
  read('/v1/kv/app/?keys&separator=/', '"{folder}"', unseen(NEW_KEY)),
  read('/v1/kv/app/?keys', '"{key}"', NEW_KEY),
  read('/v1/kv/app/?recurse', ['"{key}"', keyOf(0, 0)], KEY),
  row(putKey, 'true'),
  row(put('/v1/kv/new/{fresh}?cas=0', '{value}'), 'true', { after: [deleteNew] }),
  row(put('/v1/kv/large', `{value}${'.'.repeat(100_000)}`), 'true', { note: '100 kB' }),
  row(deleteNew, 'true', { before: [putNew] }),
  row(putTree, 'new/{fresh}/49', { note: '50 writes', after: [deleteTree] }),
  row(deleteTree, 'true', { before: [putTree] }),
  row(put('/v1/txn', [{ KV: { Verb: 'get', Key: '{key}' } }]), '"{key}"', { note: 'a read', changedBy: KEY }),
  watch('/v1/kv/{key}', KEY),
  watch('/v1/kv/{folder}?recurse', KEY),

  row(createSession, '"ID"', { after: [destroySession] }),
  row(destroySession, 'true', { before: [createSession] }),
  row(put('/v1/session/renew/{session}'), '{session}'),
  read('/v1/session/info/{session}', '{session}', unseen(SESSION)),
  read('/v1/session/node/{sessionNode}', '{session}', SESSION),
  read('/v1/session/list', '{session}', SESSION),
  row(acquire, 'true', { after: [release] }),
  row(release, 'true', { before: [acquire] }),

  row(consul('kv get {key}'), 'value-'),
  row(consul('kv get -recurse {folder}'), '{key}:value-'),
  row(consul('kv put {key} {value}'), 'Success'),
  row(consul('kv delete new/{fresh}'), 'Success', { before: [putNew] }),
  row(consul('kv export {folder}'), '"{key}"'),
  row(consul('kv export app/'), '"{key}"'),
  row(consul('kv import @keys.json', { 'keys.json': exported }), 'new/{fresh}/99', { after: [deleteTree] }),
  row(consul('lock locks/{fresh} echo {fresh}'), '{fresh}'),
  row(consul('watch -type=key -key={key}'), '"{key}"'),

  own(
    read('/v1/kv/app/?recurse&page-size=100', keyOf(0, 0), unseen(KEY)),
    read('/v1/kv/app/?count', '0', unseen(NEW_KEY), { scans: true }),
    row(get('/v1/kv/versioned/{fresh}?history'), ['{value64}', btoa('second')], versions),
    row(put('/v1/kv/new/{fresh}?expire-after=1h', '{value}'), 'true', { after: [deleteNew] }),
    row(get('/v1/kv-changes/versioned/{fresh}?after={ModifyIndex}', { streams: true }), btoa('second'), versions),
    row(put('/v1/kv-restore/versioned/{fresh}?at={ModifyIndex}'), '{fresh}', versions),
    row(del('/v1/kv-history/versioned/{fresh}'), '', versions),
    row(setRetention, '', { after: [deleteRetention] }),
    row(deleteRetention, '', { before: [setRetention] }),
    read(
      '/v1/kv-retention',
      '"versioned/"',
      { write: setRetention, shows: '{fresh}', undo: deleteRetention },
      { setup },
    ),
    row(consul('kv history versioned/{fresh}'), 'second', versions),
    row(consul('kv diff -at={ModifyIndex} versioned/{fresh}'), 'second', versions),
    row(consul('kv restore -at={ModifyIndex} versioned/{fresh}'), '{fresh}', versions),
    row(consul('kv purge versioned/{fresh}'), '{fresh}', versions),
    row(consul('kv retention'), 'versioned/', { setup }),
    row(consul('session list'), '{sessionNode}'),
    row(consul('session read {session}'), '{sessionNode}'),
    row(consul('session destroy {ID}'), '', { before: [createSession] }),
    row(consul('wait -key={key}'), ''),
    row(consul('export -kv={folder} out'), '100'),
    row(consul('diff out'), '', { before: [consul('export -kv={folder} out')] }),
    row(consul('apply -adopt -yes out'), '', { before: [consul('export -kv={folder} out'), putKey] }),
  ),
].flat()
