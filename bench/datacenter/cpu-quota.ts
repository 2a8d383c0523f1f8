/** Limits the CPU time of one process with a control group of Linux, version 1 or 2. It needs root. */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Disposables } from '../../src/base/disposables.ts'

/** Much shorter than the default, so that a server is slow throughout, and does not pause. */
const PERIOD_US = 10_000
/** The kernel takes no quota below 1 ms. */
export const QUOTA_PERCENT_MIN = 10
const VERSION_1_ROOT = '/sys/fs/cgroup/cpu'
const VERSION_2_ROOT = '/sys/fs/cgroup'

export class CpuQuota {
  readonly #isVersion1 = existsSync(join(VERSION_1_ROOT, 'cpu.cfs_quota_us'))
  readonly #folder: string

  constructor(disposables: Disposables, name: string) {
    this.#folder = join(this.#isVersion1 ? VERSION_1_ROOT : VERSION_2_ROOT, `proconsul-bench-${process.pid}-${name}`)
    mkdirSync(this.#folder)
    disposables.defer(() => rmdirSync(this.#folder))
  }

  add(pid: number): void {
    this.#write('cgroup.procs', pid)
  }

  /** @param percent of one core; undefined lifts the limit */
  set(percent: number | undefined): void {
    const quotaUs = percent && Math.round((PERIOD_US * percent) / 100)
    if (!this.#isVersion1) return this.#write('cpu.max', `${quotaUs ?? 'max'} ${PERIOD_US}`)
    this.#write('cpu.cfs_period_us', PERIOD_US)
    this.#write('cpu.cfs_quota_us', quotaUs ?? -1)
  }

  #write(file: string, value: string | number): void {
    writeFileSync(join(this.#folder, file), String(value))
  }
}
