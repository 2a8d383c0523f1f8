/** Runs OpenTofu on a configuration in a temporary folder. Providers come from a local mirror, never a registry. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { HttpsDatacenter } from '../../support/https-datacenter.ts'
import { installed, needs } from '../../support/programs.ts'
import { makeUntil } from '../../support/until.ts'

const TOFU = installed('opentofu', 'bin/tofu')
/** For the `skip` option of tests. */
export const NO_TOFU = TOFU === undefined && needs('opentofu')

export interface Run {
  /** Resolves when the output matches. */
  printed(pattern: RegExp): Promise<void>
  /** Answers a prompt. */
  answer(text: string): void
  kill(): void
  ended: Promise<{ code: number | null; output: string }>
}

export interface Project {
  /** Starts a command, with its input open. */
  start(...args: string[]): Run
  /** Runs a command that must succeed. @returns its stdout and stderr */
  run(...args: string[]): Promise<string>
  write(name: string, content: string): void
}

export interface ProjectOptions {
  datacenter: HttpsDatacenter
  token: string
  /** The content of `main.tf`. */
  configuration: string
  /** Kills the commands that still run. */
  signal: AbortSignal
}

/** Resolves after `tofu init`. */
export async function initProject({ datacenter, token, configuration, signal }: ProjectOptions): Promise<Project> {
  const cwd = mkdtempSync(join(datacenter.mesh.folder, 'tofu-'))
  const env = {
    HOME: cwd,
    TF_CLI_CONFIG_FILE: join(cwd, 'tofurc'),
    TF_CLI_ARGS: '-no-color',
    CHECKPOINT_DISABLE: '1',
    ...datacenter.env(token),
  }
  const project: Project = {
    start(...args) {
      const child = spawn(TOFU!, args, { cwd, env })
      const kill = () => void child.kill('SIGKILL')
      signal.addEventListener('abort', kill)
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
      const until = makeUntil(120_000, () => output.slice(-4_000))
      return {
        printed: (pattern) => until(`tofu ${args[0]} prints ${pattern}`, async () => pattern.test(output)),
        answer: (text) => void child.stdin.end(`${text}\n`),
        kill,
        ended: once(child, 'close').then(([code]) => {
          signal.removeEventListener('abort', kill)
          return { code, output }
        }),
      }
    },
    async run(...args) {
      const { code, output } = await project.start(...args).ended
      assert.equal(code, 0, `tofu ${args.join(' ')}:\n${output.slice(-4_000)}`)
      return output
    },
    write: (name, content) => writeFileSync(join(cwd, name), content),
  }
  const mirror = JSON.stringify(installed('opentofu', 'plugins'))
  project.write('tofurc', `provider_installation {\n  filesystem_mirror { path = ${mirror} }\n}`)
  project.write('main.tf', configuration)
  await project.run('init', '-input=false')
  return project
}
