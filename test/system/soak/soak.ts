/** What a workload or a disruption implements and may use. Each file in `workloads/` and `disruptions/` exports one. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Ledger } from './acknowledged-writes.ts'
import type { Clients } from './clients.ts'
import type { Datacenter } from './datacenter.ts'

export interface SoakOptions {
  durationMs: number
  executable: string
  goClient: string
  /** Why the soak test cannot run here. */
  skip: string | false
}

export interface Soak {
  datacenter: Datacenter
  clients: Clients
  ledger: Ledger
  /** Releases something when the run ends. */
  defer(cleanup: () => void): void
  /** Runs `action` after the steps in progress have ended, and starts no others until it is done. */
  withoutLoad(action: () => Promise<void>): Promise<void>
}

/** One unit of client work. Rejects on any unexpected response. @param sequence 0, 1, 2, ... */
export type Step = (sequence: number) => Promise<void>

export interface Workload {
  stepsPerSecond: number
  /** Error log lines that this workload provokes on purpose. */
  expectedLogs?: RegExp[]
  /** Sets up what the steps need. Steps overlap, and must keep the cluster's state bounded even if some fail. */
  prepare(soak: Soak): Step | Promise<Step>
}

export interface Disruption {
  /** Errors that clients and logs may show while it runs. Absent: it must go unnoticed. */
  tolerated?: RegExp[]
  /** Resolves once its effect is verified. @param sequence 0, 1, 2, ... */
  run(soak: Soak, sequence: number): Promise<void>
}

/** @returns the export `name` of each file in the folder, by file name */
export async function loadAll<T>(folder: string, name: string): Promise<Map<string, T>> {
  const path = join(import.meta.dirname, folder)
  const loaded = new Map<string, T>()
  for (const file of readdirSync(path).sort()) {
    loaded.set(file.replace(/\.ts$/, ''), (await import(join(path, file)))[name])
  }
  return loaded
}

/** Round-robin choice. */
export function pick<T>(list: readonly T[], sequence: number): T {
  return list[sequence % list.length]!
}
