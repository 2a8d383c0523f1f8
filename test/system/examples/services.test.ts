/**
 * Runs `examples/node-service` and `examples/envoy` on `consul cluster demo`: types the commands of each README into
 * one shell, and waits for the output that it shows.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/index.ts'
import { consoleSteps } from '../../support/console.ts'
import { DEMO_SERVERS, type Demo, startDemo } from '../../support/demo.ts'
import { envoyBinary, freePort, NO_ENVOY } from '../../support/envoy.ts'
import { ROOT } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 120_000
const FIXED_PORTS = /\b(808[01]|8090|9000|1900[01]|2100[01])\b/g

/** Copies an example into something like a checkout, with free ports instead of its own. @returns its README */
async function copyExample(name: string, checkout: string): Promise<string> {
  for (const shared of ['bin', 'src', 'node_modules']) symlinkSync(join(ROOT, shared), join(checkout, shared))
  writeFileSync(join(checkout, 'package.json'), readFileSync(join(ROOT, 'package.json')))
  const [from, to] = [join(ROOT, 'examples', name), join(checkout, 'examples', name)]
  mkdirSync(to, { recursive: true })
  const ports = new Map<string, number>()
  for (const file of readdirSync(from)) {
    const text = readFileSync(join(from, file), 'utf8')
    for (const [port] of text.matchAll(FIXED_PORTS)) if (!ports.has(port)) ports.set(port, await freePort())
    writeFileSync(
      join(to, file),
      text.replace(FIXED_PORTS, (port) => String(ports.get(port))),
    )
  }
  return readFileSync(join(to, 'README.md'), 'utf8')
}

const withoutTokens = (text: string) => text.replace(/token \d+/g, 'token N')

/** Any server may resolve a token, and one that lags does not know a new one. A reader is never that fast. */
async function tokensAreReplicated({ env, portOf }: Demo): Promise<void> {
  const { length } = (await connect({ env }).acl.tokens.list()).value
  for (const server of DEMO_SERVERS) {
    const { tokens } = connect({ env, address: `https://127.0.0.1:${portOf(server, 'https')}` }).acl
    await makeUntil(WAIT_MS)(
      'the tokens are replicated',
      async () => (await tokens.list({ stale: true })).value.length >= length,
    )
  }
}

/** @returns everything that was printed, once the commands and their background jobs have ended */
async function followReadme(
  context: TestContext,
  name: string,
  cluster: Demo,
  PATH = process.env.PATH,
): Promise<string> {
  const env = { ...cluster.env, PATH }
  const checkout = mkdtempSync(join(tmpdir(), 'proconsul-readme-'))
  const steps = consoleSteps(await copyExample(name, checkout))
  const shell = spawn('bash', [], { cwd: checkout, env: { ...process.env, TMPDIR: checkout, ...env }, detached: true })
  const closed = once(shell, 'close')
  let running = true
  void closed.then(() => (running = false))
  context.after(async () => {
    if (running) process.kill(-shell.pid!, 'SIGKILL')
    await closed
    rmSync(checkout, { recursive: true, force: true })
  })
  let output = ''
  shell.stdout.on('data', (data) => (output += data))
  shell.stdin.write('exec 2>&1\n')
  const until = makeUntil(WAIT_MS, () => output)

  async function type(command: string): Promise<void> {
    const from = output.length
    const status = () => /\[exit (\d+)\]\n/.exec(output.slice(from))?.[1]
    shell.stdin.write(`${command}\necho "[exit $?]"\n`)
    await until(`the end of: ${command}`, async () => status() !== undefined)
    assert.equal(status(), '0', `${command}\n${output}`)
  }

  for (const { command, shown } of steps) {
    const from = output.length
    // Processes print independently, so the order of lines is not compared.
    const lines = withoutTokens(shown).split('\n')
    const isShown = () => lines.every((line) => withoutTokens(output.slice(from)).includes(line))
    await type(command)
    await until(`the output of: ${command}\n${shown}`, async () => {
      // As a reader would, repeat a plain GET until the sidecars have their configuration.
      if (!isShown() && /^curl -s [\d.:]+$/.test(command)) await type(command)
      return isShown()
    })
    if (command.includes('acl token create')) await tokensAreReplicated(cluster)
  }
  shell.stdin.end()
  await until('the background jobs have exited', async () => !running)
  return output
}

suite('the examples with services', { concurrency: true }, () => {
  let cluster: Demo
  before(async () => {
    cluster = await startDemo()
  })
  after(() => cluster?.process.kill('SIGINT'))

  test('node-service: discovery, handover, a lost session and fencing, with least privileges', async (context) => {
    const output = await followReadme(context, 'node-service', cluster)
    const tokens = (pattern: RegExp) => Array.from(output.matchAll(pattern), ([, token]) => Number(token))
    const terms = tokens(/leading with token (\d+)/g)
    assert.equal(terms.length, 3, output)
    assert.ok(terms[0]! < terms[1]! && terms[1]! < terms[2]!, output)
    assert.deepEqual(tokens(/accepting writes with token (\d+)/g), terms)
    assert.doesNotMatch(output, /Permission denied/)

    const consul = connect({ env: cluster.env })
    assert.deepEqual((await consul.session.list()).value, [])
    const services = Object.keys(await consul.agent.services())
    assert.deepEqual(
      services.filter((id) => /worker|store/.test(id)),
      [],
    )
  })

  test('envoy: an intention allows, and then denies', { skip: NO_ENVOY }, async (context) => {
    const PATH = `${dirname(envoyBinary()!)}:${process.env.PATH}`
    const output = await followReadme(context, 'envoy', cluster, PATH)
    assert.match(output, /web got 200: hello from api\n.*web got 403: RBAC: access denied\n/s)
  })
})
