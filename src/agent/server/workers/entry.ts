/**
 * The script that a read worker runs. In a bundled build `import.meta.url` is the program's entry point, which loads
 * this module in a worker thread (main/built/start.ts).
 */
import { joinParent } from '../../../host/workers/thread.ts'
import type { WorkerData } from './protocol.ts'

export const WORKER_SCRIPT = import.meta.url

const data = joinParent() as WorkerData | undefined
if (data !== undefined) void import('./worker.ts').then(({ runWorker }) => runWorker(data))
