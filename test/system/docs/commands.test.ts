/**
 * Runs the commands in the README and docs/ in order, and compares their output with what the pages show. Agents are
 * real processes. Default ports are mapped to free ones in commands, and back in output.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { consoleSteps, matchesOutput } from '../../support/console.ts'
import { sampled } from '../../support/gate.ts'
import { freePorts, ROOT, runCommand } from '../../support/process.ts'

/** Each page, and whether it assumes a running agent. */
const PAGES = {
  'README.md': false,
  'docs/guides/quick-start.md': false,
  'docs/guides/install.md': false,
  'docs/guides/access-control.md': false,
  'docs/guides/teams.md': false,
  'docs/guides/services.md': true,
  'docs/guides/kv.md': true,
  'docs/guides/apply.md': true,
  'docs/guides/watches.md': true,
  'docs/guides/sessions.md': true,
  'docs/guides/prepared-queries.md': true,
  'docs/guides/service-mesh.md': true,
  'docs/guides/operations.md': true,
  'docs/guides/backups.md': true,
  'docs/guides/sizing.md': true,
  'docs/reference/dns.md': true,
  'docs/reference/http-api.md': true,
}

/** Prefixes of commands that are not run, with the reason. */
const SKIPPED: Record<string, string> = {
  'npm ci && npm test': 'runs this test',
  'npm ci': 'slow, and done before any test can run',
  'export PATH=': 'the test sets the same for each command',
  'npm run package': 'slow, and covered by the package tests',
  'bin/consul cluster demo': 'runs until it is stopped; it has tests of its own',
  'unzip ': 'may not be installed; the package tests cover the archive',
  'sudo ': 'modifies this machine; the package tests cover the service',
  'docker ': 'may not be installed; the package tests cover the image',
  'consul agent -node=web-1': 'names addresses of other machines',
}

const RETRY_TIMEOUT_MS = 60_000
const PAUSE_MS = 100

interface Started {
  child: ChildProcess
  output: () => string
  ended: Promise<unknown>
}

for (const [page, needsAgent] of sampled(PAGES, ['README.md'])) {
  test(`the commands of ${page}`, async (context) => {
    const steps = consoleSteps(readFileSync(join(ROOT, page), 'utf8'))
    assert.ok(steps.length > 0)
    const reader = await startSession(context)
    if (needsAgent) steps.unshift({ command: 'consul agent -dev', shown: '' })
    for (const { command, shown } of steps) {
      const reason = Object.keys(SKIPPED).find((start) => command.startsWith(start) && !command.includes('npm start'))
      if (reason !== undefined) context.diagnostic(`skipped: ${command} (${SKIPPED[reason]})`)
      else if (command.includes('npm start') || /^\S*consul agent /.test(command)) await reader.start(command, shown)
      else if (command.startsWith('dig ') && !has('dig')) context.diagnostic(`skipped: ${command} (no dig here)`)
      else await reader.run(command, shown)
    }
  })
}

test('the programs of README.md', async () => {
  const page = readFileSync(join(ROOT, 'README.md'), 'utf8')
  const programs = [...page.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, program]) => program!)
  assert.equal(programs.length, 1)
  for (const program of programs) {
    const { http, dns, server, serfLan, serfWan } = await freePorts()
    const ports = JSON.stringify({ http, dns, server, serf_lan: serfLan, serf_wan: serfWan })
    // Use free ports, and print a marker to show that the program finished.
    const here = program.replace('{ dev: true }', `{ dev: true, config: { ports: ${ports} } }`)
    const text = `${here.replaceAll('8443', String(http))}console.log('done')`
    const args = ['--conditions=proconsul-source', '--input-type=module-typescript', '--eval', text]
    const result = await runCommand(args, { command: process.execPath, cwd: ROOT, timeoutMs: RETRY_TIMEOUT_MS })
    const shown = [...program.matchAll(/console\.log\(.*\/\/ (.*)/g)].map(([, line]) => `${line}\n`)
    assert.deepEqual(result, { code: 0, stdout: `${shown.join('')}done\n`, stderr: '' })
  }
})

const has = (program: string) => {
  try {
    execFileSync('which', [program], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

/** Sets up a reader's environment: a temporary directory, with `consul` on the PATH. */
async function startSession(context: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-docs-'))
  symlinkSync(join(ROOT, 'bin'), join(folder, 'bin'))
  const found = await freePorts()
  const ports = [
    [8500, found.http, 'http'],
    [8600, found.dns, 'dns'],
    [8300, found.server, 'server'],
    [8301, found.serfLan, 'serf-lan'],
    [8302, found.serfWan, 'serf-wan'],
  ] as const
  const toFree = (text: string) =>
    ports.reduce((result, [usual, free]) => result.replaceAll(new RegExp(`\\b${usual}\\b`, 'g'), String(free)), text)
  const toUsual = (text: string) =>
    ports.reduce((result, [usual, free]) => result.replaceAll(new RegExp(`\\b${free}\\b`, 'g'), String(usual)), text)
  const env = { PATH: `${join(ROOT, 'bin')}:${process.env.PATH}`, CONSUL_HTTP_ADDR: `127.0.0.1:${found.http}` }
  const agents: Started[] = []
  context.after(async () => {
    for (const { child } of agents) child.kill('SIGKILL')
    await Promise.all(agents.map(({ ended }) => ended))
    rmSync(folder, { recursive: true, force: true })
  })

  /** Retries until the output matches, since an agent needs time to settle. */
  async function until(shown: string, what: string, printed: () => Promise<string> | string): Promise<void> {
    for (const end = Date.now() + RETRY_TIMEOUT_MS; ; await new Promise((done) => setTimeout(done, PAUSE_MS))) {
      const text = toUsual(await printed())
      // A command whose output the page omits must still succeed.
      if (shown === '' ? !/\(exit code -?\d+\)$/.test(text) : matchesOutput(shown, text)) return
      if (Date.now() > end) assert.equal(text, shown, `$ ${what}`)
    }
  }

  return {
    async run(command: string, shown: string) {
      // Each command runs in its own shell, so carry exported variables over.
      const [, name, value] = /^export (\w+)=(\S+)$/.exec(command) ?? []
      if (name !== undefined) Object.assign(env, { [name]: value })
      await until(shown, command, async () => {
        const { code, stdout, stderr } = await runCommand(['-c', toFree(command)], {
          command: 'bash',
          env,
          cwd: folder,
        })
        // Ignore stderr on success, because curl prints its progress there.
        return code === 0 ? stdout : `${stdout}${stderr}(exit code ${code})`
      })
    },
    async start(command: string, shown: string) {
      const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
      const flags = ports.map(([, free, name]) => `-${name}-port=${free}`)
      // The pages assume this hostname.
      if (!command.includes('-node=')) flags.push('-node=laptop')
      const line = `exec ${command.replace(/^npm ci && npm start.*/, scripts.start)} ${flags.join(' ')}`
      const child = spawn('bash', ['-c', line], { cwd: folder, env: { ...process.env, ...env }, stdio: 'pipe' })
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
      agents.push({ child, output: () => output, ended: new Promise((done) => child.once('close', done)) })
      // If the page shows no output, still wait for the agent to start.
      await until(
        shown || '...\n2026-12-18T19:45:50.496Z [INFO]  agent: Consul agent running!\n...',
        command,
        () => output,
      )
    },
  }
}
