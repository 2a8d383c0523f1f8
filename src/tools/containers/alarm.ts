/** Wakes one loop, at a time or on demand. A ring while the loop works ends its next wait at once. */
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'

export class Alarm {
  #hasRung = false
  #wake: (() => void) | undefined

  constructor(signal: AbortSignal) {
    signal.addEventListener('abort', () => this.ring(), { once: true })
  }

  ring(): void {
    this.#hasRung = true
    this.#wake?.()
  }

  async wait(ms: number): Promise<void> {
    if (!this.#hasRung) {
      let timer: ReturnType<typeof setTimeout> | undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        timer = setTimeout(resolve, Math.max(0, ms))
      })
      clearTimeout(timer)
    }
    this.#hasRung = false
    this.#wake = undefined
  }
}
