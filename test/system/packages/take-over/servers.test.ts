import { layouts } from './layouts.suite.ts'

layouts('server')
