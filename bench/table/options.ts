/** The command line options that `npm run bench` and `npm run bench -- compare` share. */
import type { Product } from './agents.ts'
import type { Plan } from './plan.ts'
import { ROWS, selectRows } from './rows.ts'

export const COMMON_OPTIONS = {
  rows: { type: 'string' },
  skip: { type: 'string' },
  pairs: { type: 'string' },
  seconds: { type: 'string', default: '3' },
  'warm-up': { type: 'string', default: '3' },
  config: { type: 'string', multiple: true },
  'server-config': { type: 'string', multiple: true },
  markdown: { type: 'boolean', default: false },
  json: { type: 'string' },
  help: { type: 'boolean', default: false },
} as const

export const COMMON_HELP = `\
  --rows A,B           rows to run (default: all); a prefix such as "client" selects a group
  --skip A,B           rows or groups to leave out
  --pairs N            measurements per row and product (5)
  --seconds N          duration of each (3)
  --warm-up N          seconds of load before the first (3)
  --config HCL         extra configuration for all of Proconsul's agents; repeatable
  --server-config HCL  the same for its servers, e.g. 'proconsul { read_workers { min = 2, max = 2 } }'
  --markdown           print Markdown
  --json FILE          where to write all samples (default: in .cache/results)`

export const ROWS_HELP = `Rows:\n${ROWS.map(({ id, title }) => `  ${id.padEnd(22)}${title}`).join('\n')}`

interface CommonValues {
  rows?: string
  skip?: string
  pairs?: string
  seconds: string
  'warm-up': string
  config?: string[]
  'server-config'?: string[]
}

export function planOf(values: CommonValues): Omit<Plan, 'products'> {
  const skipped = values.skip === undefined ? [] : selectRows(values.skip)
  return {
    rows: selectRows(values.rows).filter((row) => !skipped.includes(row)),
    pairs: positiveInteger('pairs', values.pairs ?? '5'),
    seconds: positiveInteger('seconds', values.seconds),
    warmUpSeconds: positiveInteger('warm-up', values['warm-up']),
  }
}

/** A build of Proconsul, with the extra configuration of the command line. */
export function proconsulProduct(name: string, command: string, values: CommonValues): Product {
  return { name, command, config: values.config ?? [], serverConfig: values['server-config'] ?? [] }
}

export function positiveInteger(name: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${name} takes a positive integer, not "${text}"`)
  return Number(text)
}
