/** Says why a part of the overview could not be checked. */
import { CircleHelp, LockKeyhole } from 'lucide-preact'
import { Icon } from '../../components/kit/index.ts'
import type { Live } from '../../live.ts'
import { useTexts } from './texts.ts'

/** Renders nothing if the read has not failed. @param permission what the read needs */
export function ReadFailure({ live, permission }: { live: Live<unknown> | undefined; permission?: string }) {
  const texts = useTexts()
  if (live?.failure === undefined) return null
  if (live.forbidden && permission !== undefined) return <Unchecked isDenied>{texts.needs(permission)}</Unchecked>
  return <Unchecked>{texts.failed(live.failure)}</Unchecked>
}

export function Unchecked({ isDenied, children }: { isDenied?: boolean; children: string }) {
  return (
    <p class="overview-note quiet">
      <Icon of={isDenied ? LockKeyhole : CircleHelp} />
      <span>{children}</span>
    </p>
  )
}
