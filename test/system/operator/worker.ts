/** A worker process that runs seeds of the simulated operator. */
import { serve } from '../../simulation/serve.ts'
import { runOperatorSeed } from './run.ts'

serve((seed) => runOperatorSeed(seed))
