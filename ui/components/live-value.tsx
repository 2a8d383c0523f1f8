/** Renders a live read: its value, or a loading, not-found, forbidden or error state. */
import { FileQuestionMark } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useRef } from 'preact/hooks'
import type { Live } from '../live.ts'
import { hasUnsaved } from '../router.ts'
import { Button } from './kit/button.tsx'
import { Empty, Forbidden, Loading, Notice } from './kit/notice.tsx'
import { useCommonTexts } from './kit/texts.ts'

interface LiveValueProps<T> {
  live: Live<T>
  /** Replaces the general not-found state. */
  missing?: ComponentChildren
  children(value: T): ComponentChildren
}

export function LiveValue<T>({ live, missing, children }: LiveValueProps<T>) {
  const texts = useCommonTexts()
  const failure = live.failure !== undefined && (
    <Notice tone="critical" title={texts.failed}>
      {live.failure}
    </Notice>
  )
  // A form with unsaved changes stays open when its object is deleted.
  const lastValue = useRef<T | undefined>(undefined)
  if (live.value !== undefined || !hasUnsaved()) lastValue.current = live.value
  if (lastValue.current !== undefined) {
    return (
      <>
        {failure}
        {live.missing && <Notice tone="warning">{texts.deleted}</Notice>}
        {live.refresh !== undefined && (
          <Notice
            actions={
              <Button small onClick={live.refresh}>
                {texts.refresh}
              </Button>
            }
          >
            {texts.tooLarge}
          </Notice>
        )}
        {children(lastValue.current)}
      </>
    )
  }
  if (live.forbidden) return <Forbidden reason={live.failure} />
  if (failure) return failure
  if (!live.missing) return <Loading />
  if (missing !== undefined) return <>{missing}</>
  return (
    <Empty icon={FileQuestionMark} title={texts.missing} live={live}>
      {texts.missingHelp}
    </Empty>
  )
}
