/** What becomes of the container in which this process runs, if it exits. */
import { readFileSync } from 'node:fs'
import { attempt } from '../../base/attempt.ts'
import { type Inspection, SWARM_LABEL } from './core/container.ts'
import type { Engine } from './engine.ts'

/** Both engines mount /etc/hostname from a folder that is named after the container. */
const HOSTNAME_MOUNT = /containers\/([0-9a-f]{64})\/(?:userdata\/)?hostname \/etc\/hostname /

type Restarts = Inspection & { HostConfig?: { RestartPolicy?: { Name?: string } | null } }

/**
 * Whether the engine says that nothing would restart this container. Whatever else mounts a socket, such as systemd or
 * Kubernetes, restarts what fails.
 * @throws Error of the engine
 */
export async function lacksRestartPolicy(engine: Engine): Promise<boolean> {
  const id = HOSTNAME_MOUNT.exec(attempt(() => readFileSync('/proc/self/mountinfo', 'utf8')) ?? '')?.[1]
  const own: Restarts | undefined = id === undefined ? undefined : await engine.inspect(id)
  // Swarm replaces a task that has failed, and gives its container no restart policy.
  if (own === undefined || own.Config?.Labels?.[SWARM_LABEL] !== undefined) return false
  return ['', 'no', 'never'].includes(own.HostConfig?.RestartPolicy?.Name ?? '')
}
