/** Renders a live read: its value, or a loading, not-found, forbidden or error state. */
import { FileQuestionMark } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import type { Live } from '../live.ts'
import { Button } from './kit/button.tsx'
import { Empty, Forbidden, Loading, Notice } from './kit/notice.tsx'
import { useCommonTexts } from './kit/texts.ts'
import { RelativeTime } from './kit/time.tsx'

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
  if (live.value !== undefined) {
    return (
      <>
        {failure}
        {live.refresh !== undefined && (
          <Notice
            actions={
              <Button small onClick={live.refresh}>
                {texts.refresh}
              </Button>
            }
          >
            {texts.tooLarge}{' '}
            {live.currentAt !== undefined && (
              <span aria-live="off">
                {texts.lastUpdate} <RelativeTime time={live.currentAt} />
              </span>
            )}
          </Notice>
        )}
        {children(live.value)}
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
