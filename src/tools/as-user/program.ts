/** Tells what a program is from its content, since running an operator's script could change the machine. */
import { readFileSync, statSync } from 'node:fs'
import { attempt } from '../../base/attempt.ts'

/** `other` includes a file that cannot be read. */
export type ProgramKind = 'consul' | 'proconsul' | 'script' | 'other' | 'missing'

/** The launcher and the executable of every release have it. The package's scripts look for it too. */
export const PROCONSUL_MARK = 'PROCONSUL_ASIDE_'
/** A package of Go that only Consul's own executable links. The package's scripts look for it too. */
const CONSUL_MARK = 'hashicorp/consul/command/agent'

export function identifyProgram(path: string): ProgramKind {
  const stats = attempt(() => statSync(path))
  if (stats === undefined) return 'missing'
  const content = stats.isFile() ? attempt(() => readFileSync(path)) : undefined
  if (content === undefined) return 'other'
  if (content.includes(PROCONSUL_MARK)) return 'proconsul'
  if (content.toString('latin1', 0, 2) === '#!') return 'script'
  return content.includes(CONSUL_MARK) ? 'consul' : 'other'
}
