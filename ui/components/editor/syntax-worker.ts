/** The worker that checks syntax, which can take seconds for a large text. It replies to each text with its error. */
import { type CheckedLanguage, errorIn } from './syntax-errors.ts'

addEventListener('message', ({ data }: MessageEvent<{ language: CheckedLanguage; text: string }>) =>
  postMessage(errorIn(data.language, data.text) ?? null),
)
