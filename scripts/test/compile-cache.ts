/**
 * Fills Node's compile cache for many test files at once. A process that finds one TypeScript file missing from the
 * cache, if only its own test file, loads the type stripper, which takes as long as the rest of its start.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ROOT } from './tiers.ts'

/** A failure is ignored: it only makes the tests slower, and a file that cannot be loaded fails in its own process. */
export async function fillCompileCache(files: string[], execArgv: string[], env: NodeJS.ProcessEnv): Promise<void> {
  // Node compiles all modules before it evaluates the first, which exits. No code of the tests runs.
  const urls = ['data:text/javascript,process.exit()', ...files.map((file) => pathToFileURL(join(ROOT, file)).href)]
  const child = spawn(process.execPath, [...execArgv, '--input-type=module'], {
    env,
    stdio: ['pipe', 'ignore', 'ignore'],
  })
  child.stdin.on('error', () => {}).end(urls.map((url) => `import ${JSON.stringify(url)}`).join('\n'))
  await once(child, 'exit')
}
