/**
 * `npm run docs`: regenerates `docs/reference` from the declarations in the code, and the figures from the benchmarks'
 * recording.
 */
import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { readRecording } from '../bench/figures/recording.ts'
import { figureFiles } from './figures/pages.ts'
import { writeReference } from './reference/pages.ts'

const ROOT = resolve(import.meta.dirname, '..')

await writeReference()
for (const [path, text] of figureFiles(readRecording()!)) writeFileSync(resolve(ROOT, path), text)
