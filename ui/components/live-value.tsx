/** Renders a live read: its value, or a loading, not-found or error state. */
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import type { Live } from '../live.ts'
import { hasUnsaved } from '../router.ts'
import { useTexts } from '../texts/index.ts'

interface LiveValueProps<T> {
  live: Live<T>
  children(value: T): ComponentChildren
}

export function LiveValue<T>({ live, children }: LiveValueProps<T>) {
  const texts = useTexts()
  const failure = live.failure !== undefined && (
    <p class="notice critical" role="alert">
      {texts.common.failed} {live.failure}
    </p>
  )
  const lastValue = useRef<T | undefined>(undefined)
  if (live.value !== undefined || !hasUnsaved()) lastValue.current = live.value
  if (lastValue.current !== undefined) {
    return (
      <>
        {failure}
        {live.missing ? <p class="notice warning">{texts.common.missing}</p> : null}
        {live.refresh === undefined ? null : (
          <p class="notice">
            {texts.common.tooLarge}{' '}
            <button type="button" onClick={live.refresh}>
              {texts.common.again}
            </button>
          </p>
        )}
        {children(lastValue.current)}
      </>
    )
  }
  if (failure) return failure
  return <p class="quiet">{live.missing ? texts.common.missing : texts.common.loading}</p>
}
