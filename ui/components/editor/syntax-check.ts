/** Checks the syntax of an editor's text without blocking the typing. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { UI_ROOT } from '../../settings.ts'
import { type Language, syntaxError } from '../../values.ts'

/** The file name of syntax-worker.ts, set by the build. */
declare const SYNTAX_WORKER_FILE: string

/** Debounce delay of the check. */
const CHECK_AFTER_MS = 200

/** JSON is checked synchronously. The other languages are checked in a worker, and not at all if that fails to load. */
export function useSyntaxError(language: Language, text: string): string | undefined {
  const [found, setFound] = useState<{ language: Language; error: string | undefined }>()
  const idle = useRef<Worker>(undefined)
  useEffect(() => {
    if (language !== 'yaml' && language !== 'hcl' && language !== 'xml') return
    let busy: Worker | undefined
    const timer = setTimeout(() => {
      busy = idle.current ?? new Worker(new URL(SYNTAX_WORKER_FILE, UI_ROOT))
      idle.current = undefined
      busy.onmessage = ({ data }: MessageEvent<string | null>) => {
        idle.current = busy
        busy = undefined
        setFound({ language, error: data ?? undefined })
      }
      busy.postMessage({ language, text })
    }, CHECK_AFTER_MS)
    return () => {
      clearTimeout(timer)
      // Its text is out of date.
      if (busy) busy.onmessage = null
      busy?.terminate()
    }
  }, [language, text])
  useEffect(() => () => idle.current?.terminate(), [])
  const jsonError = useMemo(() => syntaxError(language, text), [language, text])
  return found?.language === language ? found.error : jsonError
}
