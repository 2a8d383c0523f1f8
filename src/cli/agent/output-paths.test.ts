import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { loadConfig } from '../../agent/config/build.ts'
import { isOutput, makeOutputFolders } from './output-paths.ts'

const load = (...args: string[]) => loadConfig({ args: ['-bind=127.0.0.1', ...args], hostname: 'a', interfaces: [] })

test('folders are created inside data_dir only, also in dev mode', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-outputs-'))
  t.after(() => rmSync(root, { recursive: true }))
  const socket = `-hcl=addresses { http = "unix://${root}/data/run/http.sock" }`
  const paths = [`-data-dir=${root}/data`, `-log-file=${root}/data/logs/`, `-pid-file=${root}/data-other/pid`, socket]
  await makeOutputFolders(load('-dev', ...paths).config)
  assert.deepEqual(readdirSync(root, { recursive: true }).sort(), ['data', 'data/logs', 'data/run'])
})

test('a file may lie in a parent of data_dir that does not exist yet', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-outputs-'))
  t.after(() => rmSync(root, { recursive: true }))
  await makeOutputFolders(load(`-data-dir=${root}/node/data`, `-pid-file=${root}/node/pid`).config)
  assert.deepEqual(readdirSync(root, { recursive: true }).sort(), ['node', 'node/data'])
})

test("the agent's own files are told from configuration with the same extension", () => {
  const audit = '-hcl=audit { enabled = true sink "a" { path = "conf/audit.json" } }'
  const { config } = load('-data-dir=conf', '-log-file=./conf/log.json', '-pid-file=conf/pid.json', audit)
  const own = ['log.json', 'log-17.json', 'audit.json', 'audit-17.json', 'pid.json', 'server_metadata.json']
  const others = ['log-level.json', 'web.json', 'other/log-17.json', 'other/proconsul.json']
  assert.deepEqual(
    [...own, ...others].filter((name) => isOutput(config, `conf/${name}`)),
    own,
  )
})
