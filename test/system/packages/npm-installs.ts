/** Installs the npm package as a user does, with the oldest supported Node.js on the PATH and without a registry. */
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join, relative } from 'node:path'
import { promisify } from 'node:util'
import { ROOT } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'

const NOT_COPIED = ['.git', '.cache', 'node_modules', 'dist', 'packages', 'coverage']

export const OLDEST_NODE = installed('node-oldest', 'bin/node') ?? ''
export const NO_OLDEST_NODE = OLDEST_NODE === '' && needs('node-oldest')

const CACHE = installed('npm-cache')
export const NO_NPM_CACHE = CACHE === undefined && needs('npm-cache')

/** The PATH of a user: `npm test` has put the pinned Node.js in front. */
export const PATH = [
  dirname(OLDEST_NODE),
  ...(process.env.PATH ?? '').split(delimiter).filter((folder) => !folder.includes('node_modules')),
].join(delimiter)

/** @returns the standard output */
export async function shell(cwd: string, command: string, ...args: string[]): Promise<string> {
  // The cache is keyed by the URL of the registry that filled it.
  const cache = CACHE && { npm_config_cache: CACHE, npm_config_registry: readFileSync(join(CACHE, 'registry'), 'utf8') }
  const env = { PATH, HOME: process.env.HOME, npm_config_offline: 'true', npm_config_audit: 'false', ...cache }
  return (await promisify(execFile)(command, args, { cwd, env })).stdout
}

/** Commits a copy of the working tree, since a build replaces dist/, which other tests read meanwhile. */
export async function makeRepository(folder: string): Promise<void> {
  cpSync(ROOT, folder, { recursive: true, filter: (path) => !NOT_COPIED.includes(relative(ROOT, path)) })
  await shell(folder, 'git', 'init', '--quiet')
  await shell(folder, 'git', 'add', '--all')
  await shell(folder, 'git', '-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '-qm', 'Test')
}

/** @returns the path of the tarball */
export async function pack(repository: string): Promise<string> {
  symlinkSync(join(ROOT, 'node_modules'), join(repository, 'node_modules'))
  return join(repository, (await shell(repository, 'npm', 'pack', '--silent')).trim())
}

export interface Installation {
  /** The project, or the prefix of a global installation. */
  folder: string
  /** The folder of the package. */
  root: string
  command: string
}

export async function installLocally(folder: string, source: string): Promise<Installation> {
  mkdirSync(folder)
  const manifest = { name: 'user', private: true, type: 'module', scripts: { start: 'node --print process.execPath' } }
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest))
  await shell(folder, 'npm', 'install', '--allow-git=all', source)
  return { folder, root: join(folder, 'node_modules/proconsul'), command: join(folder, 'node_modules/.bin/consul') }
}

export async function installGlobally(folder: string, source: string): Promise<Installation> {
  mkdirSync(folder)
  await shell(folder, 'npm', 'install', '--allow-git=all', '--global', `--prefix=${folder}`, source)
  return { folder, root: join(folder, 'lib/node_modules/proconsul'), command: join(folder, 'bin/consul') }
}
