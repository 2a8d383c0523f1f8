import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { close, Disposables, stop } from './disposables.ts'

suite('Disposables', () => {
  test('runs callbacks once, sequentially and in reverse order', async () => {
    const calls: string[] = []
    const disposables = new Disposables()
    const resource = disposables.adopt({ stop: () => calls.push('first') }, stop)
    disposables.adopt(
      { close: () => new Promise<void>((done) => setImmediate(done)).then(() => calls.push('second')) },
      close,
    )
    disposables.defer(() => calls.push('third'))
    assert.equal(typeof resource.stop, 'function')
    await disposables.disposeAsync()
    await disposables.disposeAsync()
    assert.deepEqual(calls, ['third', 'second', 'first'])
  })

  test('runs the remaining callbacks after a failure, then rejects with it', async () => {
    const calls: string[] = []
    const disposables = new Disposables()
    disposables.defer(() => calls.push('first'))
    disposables.defer(() => Promise.reject(new Error('stuck')))
    disposables.defer(() => calls.push('third'))
    await assert.rejects(disposables.disposeAsync(), /stuck/)
    assert.deepEqual(calls, ['third', 'first'])
  })
})
