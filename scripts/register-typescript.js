/** After the import of this file, Node can load TypeScript files (typescript-hooks.js). */
import { register } from 'node:module'

register('./typescript-hooks.js', import.meta.url)
