/** An agent's access to the tasks of mesh.ts, which create keys, CSRs and certificates. Simulations replace it. */
import { messageOf } from '../../base/message-of.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import * as mesh from './mesh.ts'

const TASKS = { ...mesh }

type Tasks = typeof TASKS
export type Task = keyof Tasks
export type TaskInput<T extends Task> = Parameters<Tasks[T]>[0]
export type TaskResult<T extends Task> = Awaited<ReturnType<Tasks[T]>>

export interface CertSigner {
  /** Rejects if the input is invalid or unsupported. */
  run<T extends Task>(task: T, input: TaskInput<T>): Promise<TaskResult<T>>
  /** Rejects the running tasks, since the thread pool can take seconds to generate an RSA key. */
  stop(): void
}

export function makeCertSigner(): CertSigner {
  const running = new Set<(error: Error) => void>()
  return {
    run<T extends Task>(task: T, input: TaskInput<T>) {
      const { promise, resolve, reject } = Promise.withResolvers<TaskResult<T>>()
      running.add(reject)
      Promise.try(TASKS[task] as (input: TaskInput<T>) => Promise<TaskResult<T>>, input)
        // A task fails because of its input, such as a malformed key, so that is not logged as a bug.
        .then(resolve, (error) => reject(refused(messageOf(error))))
        .finally(() => running.delete(reject))
      return promise
    },
    stop() {
      for (const reject of running) reject(new ConsulError('shutting-down'))
    },
  }
}
