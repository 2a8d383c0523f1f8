import { layouts } from './layouts.suite.ts'

layouts('client agent')
