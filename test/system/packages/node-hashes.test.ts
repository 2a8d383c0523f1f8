/** No executable is built from a Node.js whose hash is not pinned. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { isInstalled, LOCKED, NODE_VERSIONS, nodeOf, PLATFORMS } from '../../../scripts/package/platforms.ts'

test("the lock file has a hash of every platform's Node.js", () => {
  for (const { node } of PLATFORMS) {
    const { version, integrity } = LOCKED[`node_modules/${node}`]!
    assert.equal(version, NODE_VERSIONS[node])
    assert.match(integrity!, /^sha512-\S{88}$/)
  }
})

test('a download with another hash is not unpacked', (t) => {
  const work = mkdtempSync(join(tmpdir(), 'proconsul-node-'))
  const { PATH } = process.env
  t.after(() => {
    process.env.PATH = PATH
    rmSync(work, { recursive: true })
  })
  mkdirSync(join(work, 'package/bin'), { recursive: true })
  for (const name of ['node', 'node.exe']) writeFileSync(join(work, 'package/bin', name), 'another program')
  execFileSync('tar', ['-czf', 'other.tgz', 'package'], { cwd: work })
  writeFileSync(join(work, 'npm'), '#!/bin/sh\ncp ../other.tgz . && echo other.tgz\n', { mode: 0o755 })
  process.env.PATH = `${work}:${PATH}`

  for (const platform of PLATFORMS.filter((each) => !isInstalled(each))) {
    assert.throws(() => nodeOf(platform, work), /has the hash sha512-\S+, but package-lock\.json pins sha512-/)
    assert.ok(!existsSync(join(work, platform.node, 'package')))
  }
})
