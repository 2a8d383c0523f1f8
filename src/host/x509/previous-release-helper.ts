/**
 * Serves a running agent of 0.7.0 whose files an upgrade has replaced. That agent starts the installed program as a child
 * process for most certificates, so without this it could not admit a client agent until its own restart. Delete this
 * once 0.7.0 is no longer the previous release.
 */
import { messageOf } from '../../base/message-of.ts'
import { ignoreSignals, UNUSED_SIGNALS } from '../process/platform/signals.ts'
import { makeCertSigner, type Task } from './signer.ts'

const signer = makeCertSigner()
// The agent survives these, also when they are sent to its process group.
ignoreSignals([...UNUSED_SIGNALS, 'SIGHUP'])
process.on('message', async ({ id, task, wish }: { id: number; task: Task; wish: never }) => {
  const response = await signer.run(task, wish).then(
    (made) => ({ id, made }),
    (error: unknown) => ({ id, fault: messageOf(error) }),
  )
  // The agent may have exited meanwhile.
  process.send!(response, undefined, undefined, () => {})
})
