/** `npm run docs`: regenerates the reference in `docs/reference` from the declarations in the code. */
import { writeReference } from './reference/pages.ts'

await writeReference()
