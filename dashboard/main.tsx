/** The entry point of the dashboard in the browser. */
import { render } from 'preact'
import { App } from './app.tsx'
import { isolateTextDirection } from './text-direction.tsx'

isolateTextDirection()
render(<App />, document.getElementById('app')!)
