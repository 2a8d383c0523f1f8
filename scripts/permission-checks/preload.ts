/** Preloaded into the process of each test file. Loads the instrumented sources in the place of the real ones. */
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { relative } from 'node:path'
import { pathToFileURL } from 'node:url'

const sources: Record<string, string> = JSON.parse(readFileSync(process.env.PROCONSUL_TEST_INSTRUMENTED!, 'utf8'))
const byUrl = new Map(Object.entries(sources).map(([path, source]) => [pathToFileURL(path).href, source]))

// Threads and agents inherit the name.
if (process.argv[1]?.endsWith('.test.ts')) process.env.PROCONSUL_TEST_FILE = relative('.', process.argv[1])

registerHooks({
  load(url, context, nextLoad) {
    const source = byUrl.get(url)
    return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true }
  },
})
