## Settings

key-modules-privilege-enabled = Permitir componentes privilegiados
    .help = Un componente actúa por los usuarios, según sus derechos.
