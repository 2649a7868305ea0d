## Settings

key-modules-blocking-enabled = Users can block others
    .help = While this is off, saved block lists have no effect.
    .words = privacy lists
key-modules-blocking-items_max = Blocked addresses per user
    .help = Anything beyond this limit is refused.
