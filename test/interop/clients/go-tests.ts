/**
 * Runs a Go module's tests unchanged, with Proconsul's `consul` first on the PATH, where HashiCorp's test server looks
 * for it. Nothing of the module is written to the checkout.
 */

import { spawn } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { makeTestCa, type Pair } from '../../support/certificates.ts'
import { CONSUL, runCommand } from '../../support/process.ts'
import type { SuiteResults } from './outside-suite.ts'

export interface GoTests {
  /** @param only full names of the tests to run; all by default */
  run(options: { parallel: number; timeoutMs: number; only?: string[] }): Promise<SuiteResults>
  remove(): void
}

/** Length of the output kept per test. Agents log a lot, and the failure is at the end. */
const OUTPUT_CHARS_MAX = 4_000

/**
 * @param module path@version of a module that `npm run test:setup` has downloaded
 * @param goEnv the environment in which `go` finds it
 */
export async function goTests(module: string, goEnv: Record<string, string>): Promise<GoTests> {
  const go = (args: string[], cwd?: string) => runCommand(args, { command: 'go', cwd, env: goEnv })
  const fetchedTo = join(goEnv.GOMODCACHE!, module)
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-go-'))
  const binary = join(folder, 'module.test')
  const bin = join(folder, 'bin')
  const temporary = join(folder, 'tmp')
  const remove = () => rmSync(folder, { recursive: true, force: true })
  const built = await go(['test', '-vet=off', '-c', '-o', binary, '.'], fetchedTo)
  if (built.code !== 0) {
    remove()
    throw new Error(`the tests of ${module} do not compile:\n${built.stderr}`)
  }
  // Recreate the fixtures that the tests expect beside the module in its repository.
  const source = join(folder, 'module')
  cpSync(fetchedTo, source, { recursive: true })
  await writeCertificates(join(folder, 'test'))
  mkdirSync(bin)
  mkdirSync(temporary)
  symlinkSync(CONSUL, join(bin, 'consul'))
  const env = { ...process.env, ...goEnv, PATH: `${bin}${delimiter}${process.env.PATH}`, TMPDIR: temporary }
  return {
    remove,
    async run({ parallel, timeoutMs, only }) {
      const pattern = only === undefined ? '.' : `^(${[...new Set(only.map((name) => name.split('/')[0]))].join('|')})$`
      const { stdout } = await runCommand([`-test.list=${pattern}`], { command: binary, cwd: source })
      const names = stdout.split('\n').filter((line) => line.startsWith('Test'))
      const options = [`-test.run=${pattern}`, `-test.parallel=${parallel}`, `-test.timeout=${timeoutMs}ms`]
      const child = spawn('go', ['tool', 'test2json', binary, '-test.v=test2json', ...options], {
        cwd: source,
        env,
        stdio: ['ignore', 'pipe', 'ignore'],
      })
      return read(createInterface({ input: child.stdout! }), names)
    },
  }
}

/** Writes the certificates under the names that the tests expect. */
async function writeCertificates(folder: string): Promise<void> {
  const ca = await makeTestCa()
  const put = async (path: string, { cert, key }: Pair) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, `${path}.crt`), cert)
    writeFileSync(join(folder, `${path}.key`), key)
  }
  await put('client_certs/rootca', ca)
  await put('client_certs/server', await ca.issue({ names: ['consul.test'] }))
  await put('client_certs/client', await ca.issue({ names: ['client.consul.test'] }))
  await put('hostname/CertAuth', ca)
  await put('hostname/Alice', await ca.issue({ names: ['server.dc1.consul'] }))
  mkdirSync(join(folder, 'ca_path'))
  writeFileSync(join(folder, 'ca_path/cert.crt'), ca.cert)
}

interface Event {
  Action: 'start' | 'run' | 'pause' | 'cont' | 'output' | 'pass' | 'fail' | 'skip'
  Test?: string
  Output?: string
}

async function read(lines: AsyncIterable<string>, names: string[]): Promise<SuiteResults> {
  const open = new Set(names)
  const ended = { pass: [] as string[], skip: [] as string[], fail: [] as string[] }
  const output = new Map<string, string>()
  for await (const line of lines) {
    const { Action, Test, Output } = JSON.parse(line) as Event
    if (Test === undefined) continue
    if (Action === 'output') output.set(Test, ((output.get(Test) ?? '') + Output).slice(-OUTPUT_CHARS_MAX))
    if (Action !== 'pass' && Action !== 'skip' && Action !== 'fail') continue
    ended[Action].push(Test)
    open.delete(Test)
    if (Action !== 'fail') output.delete(Test)
  }
  const innermost = ended.fail.filter((name) => !ended.fail.some((other) => other.startsWith(`${name}/`)))
  return {
    passed: ended.pass,
    skipped: ended.skip,
    failed: new Map(innermost.map((name) => [name, output.get(name) ?? ''])),
    unfinished: [...open],
  }
}
