/** `consul snapshot inspect` on a snapshot written by Consul, and the file names of `save`. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { cannedAgent, run } from '../canned.suite.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-snapshot-'))
after(() => rmSync(folder, { recursive: true }))
const FILE = new URL('../../wire/archive/testdata/snapshot-a.tar.gz', import.meta.url).pathname

const inspect = (...argv: string[]) => run(['snapshot', 'inspect', ...argv])

test('prints a table, or the same data as JSON', async () => {
  const { code, out, err } = await inspect(FILE)
  assert.deepEqual([code, err], [0, ''])
  const [head, records, ...more] = out.split('\n\n')
  assert.match(head!, /^ ID {11}\d+-\d+-\d+\n Size {9}\d+\n Index {8}250\n Term {9}\d+\n Version {6}1$/)
  assert.match(records!, /^ Type +Count +Size\n ---- +---- +----\n KVS +14 +[\d.]+KB\n.*\n Total +[\d.]+KB\n$/s)
  assert.deepEqual(more, [])
  const report = JSON.parse((await inspect('-format=json', FILE)).out)
  assert.equal(report.Meta.Index, 250)
  assert.equal(report.StatsKV, null)
  assert.equal(report.TotalSize, report.Meta.Size)
})

test('-kvdetails groups keys by prefix', async () => {
  const { out } = await inspect('-kvdetails', '-kvdepth=1', FILE)
  assert.match(out.split('\n\n')[2]!, /^ Key Name +Count +Size\n/)
  const { StatsKV } = JSON.parse((await inspect('-kvdetails', '-kvfilter=no/such', '-format=json', FILE)).out)
  assert.equal(StatsKV, null)
})

test('reads a bare state.bin with its metadata file', async () => {
  execFileSync('tar', ['xzf', FILE, '-C', folder])
  const state = join(folder, 'state.bin')
  const { out } = await inspect(FILE)
  assert.equal((await inspect(state)).out, out)
  // The name that Proconsul servers use.
  renameSync(join(folder, 'meta.json'), join(folder, 'meta'))
  assert.equal((await inspect(state)).out, out)
  rmSync(join(folder, 'meta'))
  const { code, err } = await inspect(state)
  assert.deepEqual([code, err], [1, `Error reading snapshot: open ${folder}/meta.json: no such file or directory\n`])
})

test('rejects invalid flags and unreadable files', async () => {
  const broken = join(folder, 'broken.snap')
  copyFileSync(import.meta.filename, broken)
  for (const [argv, message] of [
    [[], /^Missing FILE argument\n$/],
    [['-format=xml', FILE], /^Unknown format: xml\n$/],
    [['-kvdepth=-1', FILE], /^-kvdepth must not be negative\n$/],
    [['/none/such'], /^Error opening snapshot file: open \/none\/such: no such file or directory\n$/],
    [[broken], /^Error reading snapshot: /],
  ] as const) {
    const { code, out, err } = await inspect(...argv)
    assert.deepEqual([code, out], [1, ''])
    assert.match(err, message)
  }
})

test('save writes a file that only its owner can read, also in place of a public one', async () => {
  const { env } = await cannedAgent({
    'GET /v1/snapshot': { headers: { 'X-Consul-Index': '7' }, body: readFileSync(FILE) },
  })
  const file = join(folder, 'private.snap')
  writeFileSync(file, '', { mode: 0o644 })
  assert.equal((await run(['snapshot', 'save', file], { env })).code, 0)
  assert.equal(statSync(file).mode & 0o777, 0o600)
})

test('save appends the requested values to the file name', async () => {
  const { env } = await cannedAgent({
    'GET /v1/snapshot': { headers: { 'X-Consul-Index': '7' }, body: readFileSync(FILE) },
    'GET /v1/agent/self': {
      body: { Config: { Datacenter: 'dc1', NodeName: 'a' }, Stats: { consul: { leader: 'false' } } },
    },
    'GET /v1/operator/autopilot/health': { body: { Servers: [{ Leader: true, Version: '1.16.4' }] } },
  })
  const target = mkdtempSync(join(folder, 'saved-'))
  const save = (append: string) =>
    run(['snapshot', 'save', `-append-filename=${append}`, join(target, 'backup.snap')], { env })
  assert.deepEqual(await save('dc,version'), { code: 0, out: 'Saved and verified snapshot to index 7\n', err: '' })
  assert.equal((await save('node,status')).code, 0)
  assert.deepEqual(readdirSync(target).sort(), ['backup-1.16.4-dc1.snap', 'backup-a-follower.snap'])
  const { code, err } = await save('dc,nonsense')
  assert.equal(code, 1)
  assert.match(err, /"nonsense"/)
})

test('a directory in place of the file is refused with the cause', async () => {
  for (const verb of ['inspect', 'restore']) {
    const { code, err } = await run(['snapshot', verb, folder], { env: (await cannedAgent({})).env })
    assert.deepEqual([code, err], [1, `Error opening snapshot file: read ${folder}: is a directory\n`])
  }
})
