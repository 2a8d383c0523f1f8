/** Reads and changes the contents of the data directories. It runs as their user. */
import { execFileSync } from 'node:child_process'
import { existsSync, lstatSync, mkdtempSync, readdirSync, realpathSync, renameSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { isGuarded } from '../../host/consul-data/stale-guard.ts'
import { LAYOUT_FILE, readLayout } from '../../host/disk/layout.ts'
import { LOST_AND_FOUND } from '../../host/disk/new-data.ts'
import { syncFolder } from '../../host/process/platform/files.ts'

export interface OldData {
  path: string
  realPath: string
  content: 'server' | 'client' | 'proconsul' | 'nothing'
  /** The newest change of the files that a running Consul writes. */
  changedAt: number
  /** A take-over has made it stale, and Consul cannot start on it. */
  isGuarded: boolean
  bytes: number
  device: number
}

/** Ends the name of a file until it is complete. */
export const UNFINISHED = '.proconsul-tmp'
/** The path under which a directory is kept. It ends with the time. */
export const asideName = (path: string) => `${path}.${new Date().toISOString().replaceAll(/\D/g, '').slice(0, -3)}`

const SERVER_FILES = ['raft/raft.db', 'raft/wal']
const GOSSIP_FILE = 'serf/local.snapshot'
/** The directories that are converted, and can be large. Others may hold an operator's backups. */
const CONVERTED = ['raft', 'services', 'checks']
/** A server writes it once it has run in a cluster, and the conversion does not. */
const IDENTITY_FILE = 'raft/identity.json'
/** What an agent stores of its own, in the same format in both products. */
const LOCAL_STATE = [
  'services',
  'checks',
  'acl-tokens.json',
  'auto-config.json',
  'serf/local.keyring',
  'serf/remote.keyring',
]

export function inspectOldDir(path: string): OldData {
  const has = (name: string) => existsSync(join(path, name))
  const written = [...SERVER_FILES, GOSSIP_FILE].flatMap((name) => filesIn(join(path, name)))
  const consulContent = SERVER_FILES.some(has) ? 'server' : has(GOSSIP_FILE) ? 'client' : 'nothing'
  return {
    path,
    realPath: attempt(() => realpathSync(path)) ?? path,
    content: has(LAYOUT_FILE) ? 'proconsul' : consulContent,
    changedAt: written.reduce((newest, { mtimeMs }) => Math.max(newest, mtimeMs), 0),
    isGuarded: isGuarded(path),
    bytes: CONVERTED.flatMap((name) => filesIn(join(path, name))).reduce((sum, { size }) => sum + size, 0),
    device: attempt(() => statSync(path).dev) ?? 0,
  }
}

/** A file, or a directory with all that is in it. Consul may delete a file meanwhile. */
function filesIn(path: string): { size: number; mtimeMs: number }[] {
  const names = attempt(() => readdirSync(path, { recursive: true, encoding: 'utf8' })) ?? []
  return ['', ...names].flatMap((name) => attempt(() => statSync(join(path, name))) ?? [])
}

export const hasServerRun = (newDir: string) => existsSync(join(newDir, IDENTITY_FILE))

const SCRATCH_PREFIX = 'proconsul.trial-'
export const isScratchDir = (name: string) => name.startsWith(SCRATCH_PREFIX)

/** It replaces those that a killed command has left. */
export function makeScratchDir(parent: string): string {
  for (const name of readdirSync(parent).filter(isScratchDir)) removeScratchDir(join(parent, name))
  return mkdtempSync(join(parent, SCRATCH_PREFIX))
}

export const removeScratchDir = (path: string) => rmSync(path, { recursive: true, force: true })

export function emptyDir(path: string): void {
  for (const name of attempt(() => readdirSync(path)) ?? [])
    if (name !== LOST_AND_FOUND) rmSync(join(path, name), { recursive: true, force: true })
}

/** @returns the new path of Consul's Raft data, or undefined if there is none */
export async function setRaftAside(oldDir: string): Promise<string | undefined> {
  const raft = join(oldDir, 'raft')
  if (!existsSync(raft)) return undefined
  const aside = asideName(raft)
  renameSync(raft, aside)
  await syncFolder(oldDir)
  return aside
}

/**
 * Gives Consul the registrations, tokens and gossip keys as Proconsul has left them.
 * @returns false if they are encrypted, and so were not copied
 */
export async function returnLocalState({ oldDir, newDir }: { oldDir: string; newDir: string }): Promise<boolean> {
  if (!existsSync(newDir)) return true
  if ((await readLayout(newDir))?.encryption !== undefined) return false
  for (const name of LOCAL_STATE.filter((each) => existsSync(join(newDir, each)))) {
    const target = join(oldDir, name)
    const [copy, previous] = [target + UNFINISHED, `${target}.before-proconsul`]
    rmSync(copy, { recursive: true, force: true })
    try {
      execFileSync('cp', ['--archive', '--', join(newDir, name), copy])
    } catch (error) {
      // Consul needs the space.
      rmSync(copy, { recursive: true, force: true })
      throw error
    }
    if (lstatSync(target, { throwIfNoEntry: false }) !== undefined) {
      rmSync(previous, { recursive: true, force: true })
      renameSync(target, previous)
    }
    renameSync(copy, target)
  }
  execFileSync('sync', ['--file-system', '--', oldDir])
  return true
}
