/** Builds the CLI as a Node.js single executable application. */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { MANUAL_ASSET, packManual, readManual } from '../../src/cli/manual/pages.ts'
import { START } from '../../src/main/built/names.ts'
import { buildUi } from '../build-ui.ts'
import { buildCommand, NODE_FLAGS } from '../command.ts'
import { withoutSymbols } from './elf.ts'
import { signed } from './mach-o.ts'
import { isInstalled, nodeOf, type Platform } from './platforms.ts'

/** The platform-independent assets. */
export interface Assets {
  /** The folder of the built command. */
  command: string
  ui: string
  manual: string
}

export async function buildAssets(work: string): Promise<Assets> {
  const command = join(work, 'command')
  await buildCommand(command, { standalone: true })
  const manual = join(work, MANUAL_ASSET)
  writeFileSync(manual, packManual(readManual()))
  return { command, ui: await packedUi(work), manual }
}

/** Packs the web UI into one JSON file, with base64 contents by file name. */
async function packedUi(work: string): Promise<string> {
  const folder = join(work, 'ui')
  await buildUi(folder)
  const files = readdirSync(folder).map((name) => [name, readFileSync(join(folder, name)).toString('base64')])
  const packed = join(work, 'ui.json')
  writeFileSync(packed, JSON.stringify(Object.fromEntries(files)))
  return packed
}

/** @returns the path of the executable for the platform */
export function buildProgram(platform: Platform, { command, ui, manual }: Assets, work: string): string {
  const node = join(work, `${platform.name}-node`)
  writeFileSync(node, withoutSymbols(readFileSync(nodeOf(platform, work))), { mode: 0o755 })
  const output = join(work, platform.name)
  // A code cache is valid only for the architecture and Node.js version that created it.
  const scripts = readdirSync(command).filter((name) => isInstalled(platform) || !name.endsWith('.code'))
  const settings = {
    // Use a relative path: it is embedded in the executable, and the temporary folder's name changes with each build.
    main: relative(work, join(command, START)),
    output,
    executable: node,
    disableExperimentalSEAWarning: true,
    assets: {
      'ui.json': ui,
      [MANUAL_ASSET]: manual,
      ...Object.fromEntries(scripts.map((name) => [name, join(command, name)])),
    },
    execArgv: NODE_FLAGS,
    // Ignore NODE_OPTIONS, which users set for their own programs. src/host/process/heap-limit.ts needs
    // `--node-options`.
    execArgvExtension: platform.name.startsWith('linux') ? 'cli' : 'none',
  }
  const file = join(work, `${platform.name}.json`)
  writeFileSync(file, JSON.stringify(settings))
  execFileSync(process.execPath, ['--build-sea', file], { cwd: work, stdio: ['ignore', 'ignore', 'inherit'] })
  writeFileSync(output, signed(readFileSync(output), 'consul'))
  return output
}
