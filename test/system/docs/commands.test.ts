/**
 * Runs the commands of the README and the pages under docs/ in their order, as a reader would, and holds what they print
 * against what the page shows. Agents are real processes; the default ports stand for free ones, in commands and in output.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { consoleSteps, isShown } from '../../support/console.ts'
import { freePorts, ROOT, runCommand } from '../../support/process.ts'

/** Each page, and whether it takes for granted that an agent runs. */
const PAGES = {
  'README.md': false,
  'docs/quick-start.md': false,
  'docs/zh-CN/quick-start.md': false,
  'docs/access-control.md': false,
  'docs/operations.md': true,
}

/** Commands that are not run here, by how they begin, and why. */
const LEFT_OUT: Record<string, string> = {
  'npm ci && npm test': 'that is what runs this test',
  'npm ci': 'slow, and done before any test can run',
  'export PATH=': 'the test sets the same for each command',
  'npm run package': 'slow, and tried with the packages',
  'unzip ': 'there may be none, and the file is tried with the packages',
  'sudo ': 'changes this machine, and the service is tried with the packages',
  'docker ': 'there may be none, and the image is tried with the packages',
  'consul agent -node=web-1': 'names addresses of other machines',
  'consul operator raft remove-peer': 'names a server that is gone',
}

const TRIES_MS = 60_000
const PAUSE_MS = 100

interface Started {
  child: ChildProcess
  output: () => string
  ended: Promise<unknown>
}

for (const [page, needsAgent] of Object.entries(PAGES)) {
  test(`the commands of ${page}`, async (context) => {
    const steps = consoleSteps(readFileSync(join(ROOT, page), 'utf8'))
    assert.ok(steps.length > 0)
    const reader = await sitDown(context)
    if (needsAgent) steps.unshift({ command: 'consul agent -dev', shown: '' })
    for (const { command, shown } of steps) {
      const reason = Object.keys(LEFT_OUT).find((start) => command.startsWith(start) && !command.includes('npm start'))
      if (reason !== undefined) context.diagnostic(`left out: ${command} (${LEFT_OUT[reason]})`)
      else if (command.includes('npm start') || /^\S*consul agent /.test(command)) await reader.start(command, shown)
      else if (command.startsWith('dig ') && !has('dig')) context.diagnostic(`left out: ${command} (no dig here)`)
      else await reader.run(command, shown)
    }
  })
}

test('the programs of README.md', async () => {
  const page = readFileSync(join(ROOT, 'README.md'), 'utf8')
  const programs = [...page.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, program]) => program!)
  assert.equal(programs.length, 3)
  for (const program of programs) {
    const { http, dns, server, serfLan, serfWan } = await freePorts()
    const ports = JSON.stringify({ http, dns, server, serf_lan: serfLan, serf_wan: serfWan })
    // With ports that are free, and saying at the end that it came so far.
    const here = program.replace('{ dev: true }', `{ dev: true, config: { ports: ${ports} } }`)
    const text = `${here.replaceAll('8443', String(http))}console.log('done')`
    const args = ['--conditions=proconsul-source', '--input-type=module-typescript', '--eval', text]
    const result = await runCommand(args, { command: process.execPath, cwd: ROOT, timeoutMs: TRIES_MS })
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

/** A reader in a folder of their own, with the command at hand as the pages say. */
async function sitDown(context: TestContext) {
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
    ports.reduce((sofar, [usual, free]) => sofar.replaceAll(new RegExp(`\\b${usual}\\b`, 'g'), String(free)), text)
  const toUsual = (text: string) =>
    ports.reduce((sofar, [usual, free]) => sofar.replaceAll(new RegExp(`\\b${free}\\b`, 'g'), String(usual)), text)
  const env = { PATH: `${join(ROOT, 'bin')}:${process.env.PATH}`, CONSUL_HTTP_ADDR: `127.0.0.1:${found.http}` }
  const agents: Started[] = []
  context.after(async () => {
    for (const { child } of agents) child.kill('SIGKILL')
    await Promise.all(agents.map(({ ended }) => ended))
    rmSync(folder, { recursive: true, force: true })
  })

  /** Again and again until it prints what is shown: a reader types slower than an agent settles. */
  async function until(shown: string, what: string, printed: () => Promise<string> | string): Promise<void> {
    for (const end = Date.now() + TRIES_MS; ; await new Promise((done) => setTimeout(done, PAUSE_MS))) {
      const text = toUsual(await printed())
      if (isShown(shown, text)) return
      if (Date.now() > end) assert.equal(text, shown, `$ ${what}`)
    }
  }

  return {
    async run(command: string, shown: string) {
      // Each command has a shell of its own, and what a page exports holds for those that follow.
      const [, name, value] = /^export (\w+)=(\S+)$/.exec(command) ?? []
      if (name !== undefined) Object.assign(env, { [name]: value })
      await until(shown, command, async () => {
        const { code, stdout, stderr } = await runCommand(['-c', toFree(command)], {
          command: 'bash',
          env,
          cwd: folder,
        })
        // curl draws its progress there when it is not at a terminal.
        return code === 0 ? stdout : `${stdout}${stderr}(exit code ${code})`
      })
    },
    async start(command: string, shown: string) {
      const { scripts } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
      const flags = ports.map(([, free, name]) => `-${name}-port=${free}`)
      // The machine of the pages has a name of its own.
      if (!command.includes('-node=')) flags.push('-node=laptop')
      const line = `exec ${command.replace(/^npm ci && npm start.*/, scripts.start)} ${flags.join(' ')}`
      const child = spawn('bash', ['-c', line], { cwd: folder, env: { ...process.env, ...env }, stdio: 'pipe' })
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
      agents.push({ child, output: () => output, ended: new Promise((done) => child.once('close', done)) })
      // Where the page shows nothing, the reader still sees it come up before they go on.
      await until(
        shown || '...\n2026-12-18T19:45:50.496Z [INFO]  agent: Consul agent running!\n...',
        command,
        () => output,
      )
    },
  }
}
