import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { findEngine } from './find-engine.ts'

const IS_ROOT = process.getuid?.() === 0
const NOBODY = 65534

/** Plain files stand for the sockets. */
function makeHost(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-engines-'))
  chmodSync(root, 0o755)
  t.after(() => rmSync(root, { recursive: true }))
  function write(name: string, content: unknown = ''): string {
    const path = join(root, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, JSON.stringify(content))
    return path
  }
  const system = { docker: join(root, 'docker.sock'), podman: join(root, 'podman.sock') }
  return {
    write,
    addContext: (name: string, Host: string) =>
      write(`.docker/contexts/meta/${createHash('sha256').update(name).digest('hex')}/meta.json`, {
        Endpoints: { docker: { Host } },
      }),
    find: (env = {}) =>
      findEngine(undefined, { HOME: root, XDG_RUNTIME_DIR: join(root, 'user'), ...env }, system).replace(
        `unix://${root}/`,
        '',
      ),
  }
}

test("Docker's sockets come before Podman's, and a user's before the system's", (t) => {
  const { write, find } = makeHost(t)
  for (const name of ['podman.sock', 'user/podman/podman.sock', 'docker.sock', 'user/docker.sock']) {
    write(name)
    assert.equal(find(), name)
  }
})

test("a user who may not open Docker's socket gets Podman's", (t) => {
  const { write } = makeHost(t)
  const [docker, podman] = [write('docker.sock'), write('podman/podman.sock')]
  chmodSync(docker, 0o444)
  chmodSync(podman, 0o666)
  const args = [null, { XDG_RUNTIME_DIR: dirname(docker) }, { docker, podman: '/missing.sock' }]
  const script = `const { findEngine } = await import(${JSON.stringify(import.meta.resolve('./find-engine.ts'))})
    if (${IS_ROOT}) process.setuid(${NOBODY})
    process.stdout.write(findEngine(...${JSON.stringify(args)}))`
  assert.equal(String(execFileSync(process.execPath, ['--input-type=module', '--eval', script])), `unix://${podman}`)
})

test("Docker's current context counts if it is a socket of this host", (t) => {
  const { write, addContext, find } = makeHost(t)
  write('docker.sock')
  for (const name of ['colima', 'desktop']) addContext(name, `unix://${write(`${name}.sock`)}`)
  addContext('remote', 'tcp://192.0.2.1:2375')
  addContext('stopped', 'unix:///missing.sock')
  const config = write('.docker/config.json', { currentContext: 'colima' })
  assert.equal(find(), 'colima.sock')
  assert.equal(find({ DOCKER_CONTEXT: 'desktop' }), 'desktop.sock')
  assert.equal(find({ DOCKER_HOST: '/other.sock' }), 'unix:///other.sock')
  for (const name of ['default', 'remote', 'stopped']) assert.equal(find({ DOCKER_CONTEXT: name }), 'docker.sock', name)
  if (!IS_ROOT) return
  chownSync(config, NOBODY, NOBODY)
  assert.equal(find(), 'docker.sock', "root ignores another user's file")
})
