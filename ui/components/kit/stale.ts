/** The rule for what may be out of date: it can still show a problem, but nothing in it looks healthy. */
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'

/** The shell provides it for the whole page (shell/staleness.tsx). A page may provide it for a part. */
export const StaleContext = createContext(false)

export const useStale = (): boolean => useContext(StaleContext)
