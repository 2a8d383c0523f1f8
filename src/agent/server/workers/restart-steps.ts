/** A read worker's steps of `consul restart`, each with a deadline, since its thread may hang. */
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import type { WorkerHandle } from './handle.ts'

const PREPARE_MS: Millis = 1_000
/** Outlasts the worker's own deadline for its last requests. */
const DRAIN_MS: Millis = 10_000

type Clock = Pick<Host, 'now' | 'wake'>

/** @returns why the agent must not restart yet */
export async function prepareWorker(host: Clock, worker: Pick<WorkerHandle, 'prepare'>): Promise<string | undefined> {
  const obstacle = worker.prepare()
  return (await settledWithin(host, PREPARE_MS, obstacle)) ? obstacle : 'a read worker does not respond'
}

export async function drainWorker(host: Clock, worker: Pick<WorkerHandle, 'drain' | 'terminate'>): Promise<void> {
  const drained = worker.drain()
  if (await settledWithin(host, DRAIN_MS, drained)) return drained
  worker.terminate(new Error('it does not respond'))
}
