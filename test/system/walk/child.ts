/** The program that runs one plan on real processes, in namespaces of its own. jobs.ts starts it. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isolateThisProcess } from './isolation.ts'
import type { Job } from './jobs.ts'

isolateThisProcess()
const { runOnProcesses } = await import('./processes.ts')
const { plan, hasTrace, folder, ...options }: Job = JSON.parse(process.argv[2]!)
// The input ends with the parent, which would have removed the folder.
process.stdin.resume().on('end', () => {
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
  process.exit(1)
})
const result = await runOnProcesses(plan, { ...options, print: hasTrace ? console.log : undefined })
writeFileSync(join(folder, 'result.json'), JSON.stringify(result))
// The timeouts of the last requests need not run out.
process.stdout.write('', () => process.exit(0))
