/** The program that runs one plan on real processes, in namespaces of its own. jobs.ts starts it. */
import { writeFileSync } from 'node:fs'
import { isolateThisProcess } from './isolation.ts'
import type { Job } from './jobs.ts'

isolateThisProcess()
const { runOnProcesses } = await import('./processes.ts')
const { plan, hasTrace, resultFile, ...options }: Job = JSON.parse(process.argv[2]!)
// Its parent has ended.
process.stdin.on('end', () => process.exit(1)).resume()
const result = await runOnProcesses(plan, { ...options, print: hasTrace ? console.log : undefined })
writeFileSync(resultFile, JSON.stringify(result))
// The timeouts of the last requests need not run out.
process.stdout.write('', () => process.exit(0))
