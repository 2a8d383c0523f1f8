/** The text of an input whose value is a name. */
import { useState } from 'preact/hooks'

/**
 * Reports the text without the white space around it. The input keeps what was typed, since a space at the end may
 * be followed by another word. A stored name stays as it is until it is edited.
 */
export function useTrimmed(value: string, onChange: (value: string) => void) {
  const [typed, setTyped] = useState('')
  return {
    text: typed.trim() === value ? typed : value,
    onText(text: string): void {
      setTyped(text)
      onChange(text.trim())
    },
  }
}
