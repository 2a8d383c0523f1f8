/** Names the settings that a form or summary does not show (unshown.ts). */
import { useCommonTexts } from './texts.ts'

export function MoreFields({ names }: { names: readonly string[] }) {
  const texts = useCommonTexts()
  if (names.length === 0) return null
  return <p class="quiet small">{texts.alsoSet(names.join(texts.separator))}</p>
}
