/** `npm run docs`: regenerates the reference in `docs/reference` from the declarations in the code, and the README's chart. */
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { CHART_FILE, chartOf, comparisonsOf } from './performance-chart.ts'
import { writeReference } from './reference/pages.ts'

const ROOT = resolve(import.meta.dirname, '..')

await writeReference()
writeFileSync(resolve(ROOT, CHART_FILE), chartOf(comparisonsOf(readFileSync(resolve(ROOT, 'README.md'), 'utf8'))))
