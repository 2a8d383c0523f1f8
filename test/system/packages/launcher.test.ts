/** `bin/consul` on a minimal system that lacks the libraries of Node.js. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { CONSUL, runCommand } from '../../support/process.ts'

const NO_CHROOT = (process.platform !== 'linux' || process.getuid?.() !== 0) && 'needs root for chroot'
test('names the libraries that a minimal system lacks', { skip: NO_CHROOT }, async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-chroot-'))
  t.after(() => rmSync(root, { recursive: true }))
  const place = (path: string, to = path) => {
    mkdirSync(join(root, dirname(to)), { recursive: true })
    copyFileSync(path, join(root, to))
  }
  place('/bin/sh')
  const linked = execFileSync('ldd', ['/bin/sh'], { encoding: 'utf8' })
  for (const [library] of linked.matchAll(/\/\S+/g)) place(library)
  place(CONSUL, '/app/bin/consul')
  const node = join(root, `app/node_modules/node-linux-${process.arch}/bin/node`)
  mkdirSync(dirname(node), { recursive: true })
  writeFileSync(node, '#!/bin/sh\nexit 127\n', { mode: 0o755 })
  mkdirSync(join(root, 'dev'))
  writeFileSync(join(root, 'dev/null'), '')
  const { code, stdout, stderr } = await runCommand([root, '/bin/sh', '/app/bin/consul', 'version'], {
    command: 'chroot',
  })
  assert.deepEqual([code, stdout], [1, ''])
  assert.match(stderr, /^consul: .* glibc 2\.28 .* libatomic.*\nconsul: no usable Node\.js/)
})
