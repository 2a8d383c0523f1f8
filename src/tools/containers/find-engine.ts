/** Chooses the address of the container engine. */
import { createHash } from 'node:crypto'
import { accessSync, constants, existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import type { Io } from '../../cli/command.ts'
import { DEFAULT_DOCKER_HOST } from '../../host/process/platform/os.ts'

const SYSTEM_SOCKETS = { docker: '/var/run/docker.sock', podman: '/run/podman/podman.sock' }

/**
 * The given address, or that in the environment, or else the first usual socket that this user may open. Docker's come
 * before Podman's, since many distributions enable a `podman.sock` for each user who has never run a container.
 */
export function findEngine(given: string | undefined, env: Io['env'], system = SYSTEM_SOCKETS): string {
  const named = given || env.DOCKER_HOST || env.CONTAINER_HOST
  if (named) return named.startsWith('/') ? `unix://${named}` : named
  const rootless = (name: string) => (env.XDG_RUNTIME_DIR ? join(env.XDG_RUNTIME_DIR, name) : undefined)
  const usual = [
    contextSocket(env),
    rootless('docker.sock'),
    system.docker,
    rootless('podman/podman.sock'),
    system.podman,
  ]
  const existing = usual.filter((path) => path !== undefined).filter((path) => existsSync(path))
  const found = existing.find(isWritable) ?? existing[0]
  return found === undefined ? DEFAULT_DOCKER_HOST : `unix://${found}`
}

const isWritable = (path: string): boolean =>
  attempt(() => {
    accessSync(path, constants.W_OK)
    return true
  }) ?? false

/** The socket of Docker's current context. One on another host is left out, since its containers are not this node's. */
function contextSocket(env: Io['env']): string | undefined {
  const folder = env.DOCKER_CONFIG || (env.HOME && join(env.HOME, '.docker'))
  if (!folder) return undefined
  const name =
    env.DOCKER_CONTEXT || readOwnJson<{ currentContext?: unknown }>(join(folder, 'config.json'))?.currentContext
  if (typeof name !== 'string') return undefined
  const file = join(folder, 'contexts/meta', createHash('sha256').update(name).digest('hex'), 'meta.json')
  const host = readOwnJson<{ Endpoints?: { docker?: { Host?: unknown } } }>(file)?.Endpoints?.docker?.Host
  return /^unix:\/\/(\/.*)/.exec(String(host))?.[1]
}

/** @returns undefined for a missing or damaged file, and for another user's, to which `sudo` can leave `HOME` pointing */
function readOwnJson<T>(path: string): T | undefined {
  return attempt(() => {
    const isTrusted = [0, process.geteuid?.()].includes(statSync(path).uid)
    return isTrusted ? (JSON.parse(readFileSync(path, 'utf8')) as T) : undefined
  })
}
