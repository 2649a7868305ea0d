### Machine-translated from English.

checklist = Lista de puesta en marcha
    .remaining = { $count ->
        [one] Queda 1 paso
       *[other] Quedan { $count } pasos
    }
    .complete = Completada
checklist-state =
    .done = Hecho
    .open = Pendiente
    .skipped = Omitido
    .unknown = Sin comprobar
checklist-domain = Dominio
    .done = El servidor aloja { $domain }.
    .open = { $domain } solo sirve para hacer pruebas.
checklist-dns = DNS
    .done = { $domain } tiene los registros necesarios.
    .open = Faltan registros de { $domain }.
    .blocked = Añada primero su propio dominio.
    .attention = El DNS no respondió para { $domain }.
    .unknown = Aún no se han comprobado los registros de { $domain }.
    .next = { domain-dns }
checklist-certificate = Certificado
    .done = { $domain } tiene un certificado válido.
    .open = Los clientes no confían en el certificado de { $domain }.
    .attention = Hay que renovar el certificado de { $domain }.
    .unknown = Ningún nodo ha notificado aún el certificado de { $domain }.
    .next = Configurar el certificado
checklist-upload = Subida de archivos
    .done = Los usuarios de { $domain } pueden compartir archivos.
    .open = La subida está desactivada en { $domain }, o falta una dirección web pública o almacenamiento.
    .attention = El almacén de archivos está fallando.
    .next = Configurar la subida
checklist-federation = Federación
    .done = Las conexiones con otros servidores están activadas.
    .open = Los usuarios no pueden contactar con otros servidores.
    .next = Configurar la federación
checklist-backup = Copia de seguridad
    .done = Última copia:
    .open = Aún no hay ninguna copia. Ejecute `vesta backup DIRECTORIO` en el servidor con regularidad.
    .attention = Vuelva a ejecutar `vesta backup`. La última copia tiene más de 30 días:
    .unknown = Ejecute `vesta backup DIRECTORIO` con regularidad. Si hace las copias con las herramientas de PostgreSQL, omita este paso.
checklist-skip = Omitir pasos
    .intro = La lista se pliega cuando todos los pasos están hechos u omitidos.
checklist-skip-steps = Pasos que este servidor no necesita
    .domain = { checklist-domain }
    .dns = { checklist-dns }
    .certificate = { checklist-certificate }
    .upload = { checklist-upload }
    .federation = { checklist-federation }
    .backup = { checklist-backup }
