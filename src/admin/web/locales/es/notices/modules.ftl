group-in-file = El archivo de configuración nombra el grupo «{ $name }». Cámbielo primero allí.
group-not-found = No existe el grupo "{ $name }".
module-disabled = Esta función está desactivada en { $domain }. Un administrador puede activarla en los ajustes.
registration-pending = El registro de { $account } espera aprobación.
