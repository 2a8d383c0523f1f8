/** The same as `npm run docs`, under an earlier name. */
import './reference.ts'
